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
// transport filters and amends Raft's messages, and checked adds checksums to a Disk. A member is a node in Raft's configuration, and a
// voter is a member with a vote. A node is up while the replicated state says so.
//
//   - A catch-up asks the leader for its newest applied index, and waits until this node has applied that index.
//   - A promise is a read lease: for a short time, the leader commits no removal without first telling the node that holds the promise.
//   - A mark is a hash of the state at an index, by which the leader finds a node whose state differs.
//   - The watermark is a file with the newest applied index, which shows whether the log has lost its end.
//   - Twins are concurrent proposals of one node of which only the first can have an effect.
//   - The first steps of a new leader apply the old entries and declare the dead nodes down. Ordinary proposals wait for them.
//   - The transport's gate keeps Raft's messages from a node that must not take part yet.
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
package raftstore
