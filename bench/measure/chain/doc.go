// Package chain passes messages down a row of processes that do nothing else: each sends on what it reads, appends it to a log, syncs
// the log in groups, and acknowledges what it and all after it have synced. That is the least work with which as many copies as there
// are processes can be kept, and so a practical limit of what a mirrored queue can reach on this machine.
//
// Messages have no frames: all of a connection have one size. An acknowledgement is eight bytes, the number of bytes that are safe so
// far, big endian.
//
// Start at [Serve] and [Begin].
package chain
