// Package outgoing holds the messages that are on their way to a node's clients, and lets go of those that clients do
// not read (docs/design/memory.md).
//
// Each connection counts what it holds in an [Account]. While a pool of deliveries is full, the [Pager] has connections
// that do not get on write to the spool instead of their sockets; a [Conn] sends that later, piece by piece. A message
// that waits for something else than a socket is [Parked], and one that goes to many clients is [Shared].
package outgoing
