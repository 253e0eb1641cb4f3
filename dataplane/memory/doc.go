// Package memory has the one type of pool from which everything takes room that brings message bodies into a node's
// memory (docs/design/memory.md). Package alarms sizes the pools.
package memory
