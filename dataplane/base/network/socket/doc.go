// Package socket reads and writes TCP connections without telling Go's scheduler that a system call begins.
//
// The scheduler watches system calls, in case they block: each one that begins while a process has nothing else to do wakes the thread that
// watches them. A connection's descriptor never blocks, so that thread wakes for nothing. At some hundred messages per second it took
// more than a quarter of a node's processor time.
package socket
