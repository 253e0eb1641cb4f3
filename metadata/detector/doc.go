// Package detector finds out which nodes are down, and keeps two masters from working at once (design page metadata.md,
// Failure detection and Never two masters).
//
// Every node sends every other one a heartbeat each half second. On them travel lease grants: "for three seconds I
// shall not act as master of a queue that you are master of". The holder counts 2.7 s from when it sent the heartbeat that
// the grant answers, the granter 3 s from when it made the grant, both by the clock that Config gives (CLOCK_BOOTTIME, which goes
// on while a process is stopped or a machine sleeps), so the holder always knows first that a lease has run out.
//
// Only the Raft leader declares nodes down: at once when a link ended and every voter that can be asked is refused a
// connection, or when nothing was heard for three seconds. The node is fenced, so that nobody waits for its leases, only if it is
// known to have ended (ProcessEnded, or a newer incarnation on the same disk). A new leader judges all nodes before it lets a
// change through (Gone, which is metadata/raftstore's Prober).
package detector
