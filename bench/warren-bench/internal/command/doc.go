// Package command is the command line of warren-bench: flags, clusters, the order of the runs, and where results are written. Start at
// [Run].
//
// Exit status: 0; 1 if a measurement failed, or a broker lost a message or violated the protocol; 64 for wrong usage.
package command
