// Package memory has the pools that limit how much of a node's memory message bodies may take (docs/design/memory.md). Package alarms sizes
// the pools.
package memory
