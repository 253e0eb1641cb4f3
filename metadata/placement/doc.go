// Package placement decides which nodes carry a queue's master and mirrors, and which mirror is promoted (design page metadata.md,
// Placement and Promotion). It is pure and deterministic: the same arguments give the same answer on every node, so the state machine may
// call it.
//
// Master places the master of a new queue, and Mirrors its first mirrors. Adjust says which copies an existing queue must gain or lose.
// StandIn chooses the replacement of a member whose node is down. Promote chooses the next master.
//
// A copy or member of a queue is its master or a mirror. The view is the members that are up; they form a ring, in which each passes the
// messages to the next. A copy is away while its node is down, and a stand-in is a mirror that replaces such a copy. A mirror is
// synchronised if it has all the master's messages. A witness is a node that votes in the Raft group and carries no queues, and a draining
// node is in maintenance and gets no new mirrors.
package placement
