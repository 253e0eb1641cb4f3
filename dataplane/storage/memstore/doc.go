// Package memstore is a [backingqueue.Store] in memory, for tests. A test decides when a change becomes durable and when the node
// crashes. TestModel in package store applies the same random operations to this model and to the real store, and compares the results.
package memstore
