// Package detector finds out which nodes are down, and keeps two masters from working at once (verdicts.md;
// metadata.md, Never two masters).
//
// Every node sends every other one a heartbeat each half second. On them travel lease grants: "for three seconds I
// shall not act as master of a queue that you are master of". The holder counts 2.7 s from when it sent the heartbeat that
// the grant answers, the granter 3 s from when it made the grant, both by the clock that Config gives (CLOCK_BOOTTIME, which goes
// on while a process is stopped or a machine sleeps), so the holder always knows first that a lease has run out.
//
// Heartbeats also carry what each node sees of the others, of its links and of its disk. From that evidence, verdict.go decides
// who is down, whether the leader is replaced, and whether this node pauses. Only the Raft leader declares nodes down. A new
// leader judges all nodes before it lets a change through (Gone, which is metadata/raftstore's Prober).
package detector
