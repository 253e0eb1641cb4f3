// Package state is the replicated metadata of a Warren cluster: nodes, virtual hosts, users, policies, exchanges,
// bindings and queues with their mirrors, masters, views and epochs (design page metadata.md).
//
// It is a pure state machine. State.Apply takes one encoded command and the Raft index that committed it, and gives the
// same result, the same changes and the same next snapshot on every node. There is no clock, no random number, no
// lock, no regular expression in it: what a command needs of these, it carries. Matching names against policies happens
// before the proposal (Prepare), and Apply refuses a command whose matches were computed from an older set of
// policies or queues (CodeStale).
//
// Start reading at [State.Apply] and [Command].
//
// A State is not safe for concurrent use; its owner (metadata/raftstore) serialises Apply against readers. The records
// that readers get (pointers to Queue, Node, …) may be kept and read without any lock: Apply replaces a record, it
// never writes to one.
package state
