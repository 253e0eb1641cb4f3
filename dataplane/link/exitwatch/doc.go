// Package exitwatch proves that a peer's process has ended, by an idle TCP connection that its kernel closes, and so tells a crash from a
// network fault. With that proof, a mirror takes over a queue at once. Without it, the mirror must wait some seconds for the old master's
// leases to expire, because that master may still be running.
//
// A link that breaks and a port that refuses connections look like a dead process. A firewall that answers in the place of a living one
// produces both, by TCP resets. So each pair of nodes keeps one more connection, a lifeline, on which nothing is said. When a process ends,
// however it ends, its kernel closes its connections, and a connection on which nothing waits to be read is closed by a FIN, never by a
// reset. A living node closes no lifeline that way: it says goodbye first, or resets it. So a FIN without a goodbye means that the process
// has ended: all its threads, since they share the connection.
//
// That does not hold if something between the two terminates TCP, such as a proxy, which closes connections as it likes. Both ends
// therefore compare the addresses that they see. If these differ, the line says nothing about the process.
//
// Start with [New], serve the protocol with [Keeper.Serve], call [Keeper.Connect] for each peer that is linked, and [Keeper.Close] when
// nothing of this node acts any more.
//
// # On the wire
//
// The connection is authenticated and encrypted (dataplane/link). Each end sends a greeting, and after it nothing but these; numbers are
// big endian:
//
//	greeting     'h' incarnation:8  name, own address, the other's address, each as length:1 and text
//	incarnation  'i' incarnation:8  this process goes on as a new incarnation
//	goodbye      'b'                the line ends, the process may not
//
// An incarnation is here the number of a [warren/metadata/state.NodeIncarnation]. A process begins a new incarnation when it rejoins its
// cluster.
package exitwatch
