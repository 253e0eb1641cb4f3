// Package message defines what travels through a queue: one AMQP message as every node of the cluster holds it, and its
// compact versioned encoding between nodes (Append, Decode; written by hand with package wire, no copy at the reader). The
// disk has its own (backingqueue/record): docs/decisions/0004-formats-and-numbers.md says why.
package message
