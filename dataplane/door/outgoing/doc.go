// Package outgoing counts the memory of the messages on their way to a node's clients, and moves them to disk when clients do not read them
// (docs/design/memory.md).
//
// Each connection counts its messages in an [Account]. While a pool of deliveries is full, the [Pager] makes stalled connections write to
// the spool instead of their sockets; a [Conn] sends the spooled bytes later, piece by piece. A message that waits for something other than
// a socket is a [ParkedMessage], and one that goes to many clients is a [SharedMessage].
//
// A connection's bytes reach its socket in the order in which they were written, whether or not they pass through the spool. If the disk
// cannot be written, messages stay in memory and their writers wait; nothing is dropped.
//
// # Terms
//
//   - Messages are of the class small or large, and each class has a pool of memory.
//   - The spool is the temporary files of package spool. A connection's backlog is its output in the spool.
//   - A connection is diverted while its writes go to the spool.
//   - A holder is the owner of one counted reference to a SharedMessage or ParkedMessage, which it has to release.
//   - An extent is a run of bytes in the spool.
//   - A connection is stalled if it holds messages and has released none between two checks of the Pager. Without the spool, a few stalled
//     connections could fill a pool, and so stop the deliveries to all other clients.
package outgoing
