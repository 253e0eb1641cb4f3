// Package detector decides from heartbeats which nodes are down, and grants the leases that keep two masters of a queue from working at once. The
// design is in verdicts.md (and in metadata.md, Never two masters).
//
// Every node sends every other one a heartbeat each half second. On them travel lease grants: "for three seconds I
// shall not act as master of a queue that you are master of". The holder counts 2.7 s from when it sent the heartbeat that
// the grant answers, the granter 3 s from when it made the grant, both by the clock that Config gives (CLOCK_BOOTTIME, which goes
// on while a process is stopped or a machine sleeps), so the holder always knows first that a lease has run out.
//
// Heartbeats also carry what each node sees of the others, of its links and of its disk. From that evidence, verdict.go decides
// who is down, whether the leader is replaced, and whether this node pauses. Only the Raft leader declares nodes down. A new
// leader judges all nodes before it lets a change through (FindFailed, which implements metadata/raftstore's Prober).
//
// # Types and terms
//
// [Detector] is the shell with the lock, the goroutines and the network. The private type core holds all knowledge, and is pure: its
// methods get the time, now, as a duration on Config.Clock. A tick is one run of the loop, once per heartbeat interval. The Detector
// also keeps the time that the nodes share (time.go), and its translation to real time (calendar.go).
//
//   - Only if an incarnation ([state.NodeIncarnation]) is fenced, so that its process has ended for certain, may a new master act before
//     the old master's leases have run out.
//   - A verdict is a decision that a node is down, that the leader is replaced, or that this node pauses. A node that is declared down
//     loses its clients and its masters, so a wrong verdict is expensive. The voters are the nodes that vote in the metadata's Raft group.
//   - A peer is fresh if one of its heartbeats has arrived within three intervals (heardRecently). Its contact gap is the time for which it
//     was not heard, or has not heard this node. It is reached while that gap is below Timing.Grant.
//   - A link is sound if it is direct (no detour through another node), heard and without packet loss, and lossy if it loses many packets.
//     A sound majority is a majority of the voters whose links to each other are all sound. A node in none is an outsider, and it limps if
//     lossy links are the cause.
//   - A standstill is a tick at which clients wait for a node, and neither busy links nor a slow disk explain that.
//   - A node proves its disk by a test write. A stall of a node's disk counts against it only while a majority proves theirs.
//   - A node that pauses closes its clients. A mute node also sends no heartbeats, so that the others declare it down.
package detector
