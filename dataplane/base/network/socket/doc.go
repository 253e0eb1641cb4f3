// Package socket reads and writes TCP connections without telling Go's scheduler that a system call begins.
//
// The scheduler monitors system calls in case they block, and each call that begins in an otherwise idle process wakes the monitor thread.
// A connection's descriptor never blocks, so those wake-ups are useless. At a few hundred messages per second they cost more than a quarter
// of a node's processor time.
package socket
