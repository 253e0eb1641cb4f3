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
// These terms are defined where they are declared: incarnation ([NodeIncarnation]), witness ([Node.Witness]), a queue's record ([Queue]),
// copy, master and mirror ([Member]), away and joining ([MemberState]), view and ring ([Queue.View]), epoch and term ([Queue.Epoch]),
// synchronised ([Member.Synchronised]), stand-in ([Member.Replaces]), holder ([Member.Holder]), to vouch ([Queue.Vouches]), reserve
// ([Queue.Reserve]), [LateCopy], table ([IsTable]), [Seal] and [Tombstone]. The others are:
//
//   - To close an incarnation is to declare it down. It is fenced if its process has ended for certain. To forget a node is to remove it
//     from the cluster for good.
//   - A queue without a master is down. To revive the queue is to name a master again. That master acts when it takes its first operation.
//   - The promotion table (placement.Promote) chooses the oldest synchronised member, or an unsynchronised one if the policy accepts a
//     loss.
//   - A [Match] names the policy and the operator policy of an object, and a [Plan] lists the matches that a change of policies alters. The
//     effective policy is the merged definition of both, with the mirroring keys that the queue's type implies.
//   - A holding queue is the broker's own queue of an exchange that stores messages. A job is the work that a parameter asks for, such as a
//     shovel, and its runner is the node that does that work.
package state
