// Package incoming holds, within a memory limit, the message bodies that a node's clients are still sending, and the messages of open
// transactions (docs/design/memory.md).
//
// A [Body] grows in memory while the pool has room, and otherwise in the spool, so no publisher waits for a slower one. Each connection has
// an [Account], and all of them share one [Intake]. A [TxAccount] does the accounting for one transaction.
//
// Spooled data are read back one body or record at a time, and as a rule not during an alarm.
//
// # Terms
//
//   - The pool is the memory that all connections share, and the spool is temporary disk space (package spool).
//   - A connection's allowance is the memory that it may use even while the pool is full.
//   - The exemption lets one connection at a time exceed the pool while the spool cannot be written.
//   - A body's tail is its end, which is in memory. Its charge counts towards the connection's limit of unfinished bytes.
//   - An alarm blocks publishers while the node is short of memory or disk space.
package incoming
