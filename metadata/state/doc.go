// Package state holds the replicated metadata of a cluster, and applies the commands that change them. The metadata are the nodes, virtual hosts,
// users, policies, exchanges, bindings, and the queues with their masters and mirrors (docs/design/metadata.md).
//
// It is a pure state machine. State.Apply takes one encoded command and the Raft index that committed it, and gives the
// same result, the same changes and the same next snapshot on every node. There is no clock, no random number, no
// lock, no regular expression in it: what a command needs of these, it carries. Matching names against policies happens
// before the proposal (prepare.go), and Apply refuses a command whose matches were computed from an older set of
// policies or queues (CodeStale).
//
// Start reading at [State.Apply] and [Command].
//
// A State is not safe for concurrent use; its owner (metadata/raftstore) serialises Apply against readers. The records
// that readers get (pointers to Queue, Node, …) may be kept and read without any lock: Apply replaces a record, it
// never writes to one.
//
// A change of what Apply does depends on a feature flag, because nodes of different releases apply the same log, and old logs are replayed.
// A flag is enabled once all nodes support it. FeatureRelease8 is the flag of release 0.8, and so on. A flag in brackets behind the name of
// a command or field means that it is used only once that flag is enabled.
//
// A method that is named after a command, such as declareQueue, executes that command; the command's type says what it does. The parameter
// index is always the Raft index of the command. A queue is changed by cloning its record and publishing the clone, which here means
// storing it (State.publish).
//
// # Terms
//
//   - An incarnation is one life of a node; a [NodeIncarnation] names a node with its incarnation. To close an incarnation is to declare it down.
//     It is fenced if its process has ended for certain.
//   - A [Member] is a node that has a copy of a queue, or is to get one. The view is the members that are up, which form the queue's ring.
//     The epoch counts the queue's masters. A member is synchronised if its copy has all of the master's messages.
//   - A queue without a master is down. A member vouches for such a queue if its copy holds all that was confirmed
//     (Queue.LastSynchronised). To revive the queue is to name a master again. That master acts when it takes its first operation.
//   - The promotion table (placement.Promote) chooses the oldest synchronised member, or an unsynchronised one if the policy accepts a loss.
//   - A member is away while its node is down, and joining while its node is up but the member is not in the view. A stand-in is a mirror
//     that replaces a member which is away. The reserve are members that have left the view of a queue which cannot confirm without them,
//     and so still hold all that was confirmed.
//   - A [Match] names the policy and the operator policy of an object, and a [Plan] lists the matches that a change of policies alters.
//     The effective policy is the merged definition of both, with the mirroring keys that the queue's type implies.
//   - A holder is a member whose copy may have confirmed messages that its queue lacks. To quarantine messages is to move them out of a
//     queue's copy and keep them on the node's disk, so that they can be published again.
//   - A witness is a node that votes in Raft and carries no queues. To forget a node is to remove it from the cluster for good.
//   - A [Seal] keeps a cluster from serving clients while another site serves them.
//   - A [Tombstone] holds the records of a deleted queue or virtual host for as long as the deletion can be undone.
//   - A holding queue is the broker's own queue of an exchange that stores messages. A job is the work that a parameter asks for, such as
//     a shovel, and its runner is the node that does that work.
package state
