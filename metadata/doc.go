// Package metadata groups what the nodes of a cluster agree on through Raft: members, users, policies, queues and the places of their
// copies. Messages never pass through it. It imports nothing from the other top folders.
//
// Each of its parts imports only the parts below it in this list:
//
//   - raftstore: the Raft group, with its log and snapshots on disk, and the joining and leaving of members.
//   - detector: failure detection from heartbeats, and the leases that keep a queue from having two masters.
//   - forecast: predictions of what happens if certain nodes stop or fail, for the checks before a stop.
//   - state: the replicated state, and the commands that change it, such as a declaration or the promotion of a mirror.
//   - parameter: the parsing of runtime parameters, which define shovels, federation upstreams and migrations.
//   - policy: the parsing of policies such as ha-mode, and the choice of the policy that applies to a queue.
//   - placement: the choice of the nodes that hold a queue's master and mirrors, and of the mirror to promote.
//   - base: utilities that all top folders share.
package metadata
