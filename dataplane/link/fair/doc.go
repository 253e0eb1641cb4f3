// Package fair decides what a link to another node sends next.
//
// A [Scheduler] holds the frames that wait. Each queue gets the same number of bytes per round (deficit round robin), and a
// queue that had nothing to send for a round goes first, so that its few frames do not wait for the backlog of others. Large
// frames leave in pieces, between which other queues have their turns.
//
// A [WriteSizer] measures how fast the link carries data and derives how much to write at a time: little on a slow link, so that
// urgent frames never wait long behind what the kernel already has. An [InFlightLimiter] does the same for the buffers of the network.
//
// The package is deterministic: no I/O, goroutine, lock or clock.
//
// A [LossTracker] tells from the kernel's figures whether a link loses so many packets that it should take another route.
//
// A queue here is a queue of the broker, and a [Flow] is one ordered series of its frames. Urgent frames, such as heartbeats, bypass the
// Scheduler. If they wait for seconds behind other bytes, a healthy node is taken for dead.
package fair
