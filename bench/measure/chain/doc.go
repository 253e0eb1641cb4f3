// Package chain is a baseline for the benchmarks. It passes messages down a row of processes that do nothing else: each forwards the bytes
// that it reads, appends them to a log, syncs the log in batches, and acknowledges the bytes that it and all later processes have synced.
// That is the least work that keeps one copy for each process, and so a practical limit for a mirrored queue on this machine.
//
// Messages have no frames, and all messages of a connection have the same size. An acknowledgement is the number of bytes that are safe so
// far, as eight bytes in big-endian order.
//
// Start at [Serve] and [Begin].
package chain
