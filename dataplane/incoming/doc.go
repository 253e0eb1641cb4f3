// Package incoming holds the bodies that a node's clients are still sending (docs/design/memory.md).
//
// A [Body] grows in memory while the pool has room, and otherwise in the spool, so no publisher waits for a slower one.
// Each connection has an [Account], and all of them share one [Intake].
package incoming
