// Package placement decides which nodes carry a queue's master and mirrors, and which mirror is promoted (design page metadata.md,
// Placement and Promotion). It is pure and deterministic: the same arguments give the same answer on every node, so the state machine may
// call it.
//
// Master places the master of a new queue, and Mirrors its first mirrors. Adjust says which copies an existing queue must gain or lose.
// StandIn chooses the replacement of a member whose node is down. Promote chooses the next master.
//
// For the terms, see [warren/metadata/state.Queue.View] (view, ring), [warren/metadata/state.Member] (copy, away, stand-in, synchronised)
// and [warren/metadata/state.Node] (witness). A draining node is in maintenance and gets no new mirrors.
package placement
