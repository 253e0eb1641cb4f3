// Package raftstore replicates the cluster's metadata to all nodes with Raft, and stores them on disk. It runs metadata/state as the state machine
// of hashicorp/raft, and adds proposals from any node, the forming of a cluster, changes of its members, checksums on all files, and workarounds for
// defects of the library.
//
// Open starts a Store; the caller gives it the streams between nodes (already authenticated), a way to forward a request to
// the leader, and a prober. Propose runs a command from any node and returns its replicated result once it is applied here.
// View reads the state, Subscribe follows its changes.
//
// # Types and terms
//
// A [Store] is one node's part of the Raft group, and a [Disk] holds its log, votes and snapshots. The private type fsm guards the state,
// transport filters and amends Raft's messages, and checksummedDisk adds checksums to a Disk. A member is a node in Raft's configuration,
// and a voter is a member with a vote. A node is up while the replicated state says so.
//
//   - A catch-up asks the leader for its newest applied index, and waits until this node has applied that index.
//   - A promise is a read lease: for a short time, the leader commits no removal of an object without first telling the node that holds the
//     promise.
//   - A mark is a hash of the state at an index, by which the leader finds a node whose state differs.
//   - The watermark is a file with the newest applied index, which shows whether the log has lost its end.
//   - Twins are concurrent proposals of one node of which only the first can have an effect.
//   - The first steps of a new leader apply the old entries and declare the dead nodes down. Ordinary proposals wait for them.
//   - Metadata that an older release has written are below the floor until the floor's feature flags are enabled (atFloor).
//   - An empty node has no Raft log or snapshot.
//   - The transport's gate keeps Raft's messages from a node that must not take part yet.
//
// For the other terms, see [warren/metadata/state] (incarnation, fenced, floor).
//
// # Invariants
//
// A proposal is executed once, however often it is repeated. Subscribers see every change once and in order, before Propose returns. A
// node that has lost its disk casts no vote until a leader has admitted it again. A disk that was found damaged is not used again.
//
// # Learning of a commit
//
// In hashicorp/raft a follower learns that an entry is committed from the next AppendEntries, which on a quiet group comes after
// CommitTimeout. Measured with three nodes over loopback on two cores (BenchmarkFollowerApply: how long after the leader the last
// follower has applied an entry, median):
//
//	CommitTimeout 50 ms, the default        88 ms
//	CommitTimeout 5 ms                      8.6 ms; idle, three nodes use 4.3 % of a core
//	default, and a nudge after each commit  0.2 ms; idle, they use 1.5 %, as with the default alone
//
// An empty barrier after each commit would cost a disk write on every node. So the leader nudges: after a commit it sends each
// follower what hashicorp/raft itself would send after CommitTimeout, an empty AppendEntries that names the committed
// entry, its term and the commit index. It is sent under the term of that entry, in which this node was leader, so a follower in a
// newer term refuses it; one that lacks the entry refuses it too, and is nudged again.
//
// # Forming a cluster
//
// Each cluster has a random id. When all nodes of a new cluster have said that they are empty, the first of them by name draws the id. The handshake
// between nodes proves the id, and each Raft message names it. So two clusters never exchange a vote or a log entry, even if their nodes have the
// same names. An empty node that finds a peer with a cluster asks to be admitted to that cluster instead of forming a new one.
//
// A request that adds or removes a member is sent only once, because a retry could undo a later change.
//
// # Damage and stalls
//
// Log entries, the term, the vote and the snapshots carry checksums (sums.go). A node whose files are damaged, or whose log ends before the
// watermark, moves its metadata aside and gets them anew from the other nodes. The leader also compares the nodes' marks, but only among nodes of its
// own version, because another version may encode the same state differently. docs/reference/rules/failures.md says what operators see.
//
// A node whose disk or state machine hangs while a majority works gives up the leadership (stall.go, hang.go).
//
// bbolt reads its file through a memory mapping. If a page was evicted and the disk stalls, the reading goroutine waits in a page fault. Go cannot
// interrupt a goroutine there, so the next garbage collection would stop the whole node. Before each call to bbolt, the node therefore reads the
// pages that the call will touch with system calls (prefetch.go).
//
// # Faults of the Raft library
//
// Warren uses hashicorp/raft 1.7.3 unchanged, and guards against these open reports of that project:
//
//   - Issue 695: the library handles heartbeats concurrently with its main loop, so a deposed leader can write entries under its successor's term.
//     The transport answers the heartbeats of the current term itself, and passes them on to the main loop in order (heartbeat.go).
//   - Issue 696: a second transfer of the leadership to a follower that takes no entries blocks inside the library, and the node then refuses all
//     changes whenever it leads. The Store asks for a transfer only once for each follower and term. Afterwards it tells the follower directly to
//     start an election.
//   - Issue 697: a follower that receives a snapshot keeps its older uncommitted entries, refuses the next entry, and is sent the snapshot again
//     without end. The Store deletes a log that does not lead up to the snapshot (staletail.go).
//   - Issue 661: the library stores a vote in two writes. After a crash between them, the previous candidate gets the new term's vote without a check
//     of its log. The Store writes the candidate before the term (votes.go).
//   - Pull request 683: a leader whose disk stalls goes on sending heartbeats, so it is not replaced. Such a leader gives up the leadership if a
//     majority of the voters can write.
//
// A vote takes several writes with fsync, so the Store lengthens Raft's timeouts by the measured time of those writes, and by the round trips.
// Otherwise slow disks or distant nodes would make one election after the other time out.
package raftstore
