// Package adopt migrates virtual hosts from a RabbitMQ cluster to Warren and back, for the command warren adopt
// (docs/design/adoption.md). It runs on the nodes; the state of a move is in the metadata.
//
// A virtual host exists on two sides: old (rabbitSide) is the RabbitMQ cluster, reached by AMQP and its HTTP API, and here (warrenSide) is
// Warren. The home is the side that serves the clients. A switch moves the home to Warren, and the way back moves it to the old cluster.
//
// A [Service] answers operators: it imports definitions, weighs the risks of a move, and changes the record, which is the
// adoption's runtime parameter. On one node, called the mover or the worker, a job carries out the record's phase. Its messageMover moves
// the messages from the source to the destination, and its [Ledger] keeps a tally for each queue, from which the operator's account is
// made. The phases:
//   - preparing: the topology (exchanges, queues and bindings) is aligned, that is, copied to the other side.
//   - copying: long queues are withheld from their consumers and emptied ahead of the cut, in rounds over all of them.
//   - cutting: clients wait, all queues are emptied, and the home changes. This is the cut, or cutover.
//   - settled: the mover sweeps, that is, brings home what still arrives on the other side.
//
// Further terms:
//   - A link is a shovel or a federation upstream.
//   - A finding is something that a move does not carry over as it is. One that can cost messages or their order has a
//     risk, which the operator must accept by name.
//   - A queue's figures are its numbers of messages and bytes, as a cluster lists them. A queue that is listed without figures is
//     uncounted.
//   - A movable queue is emptied by a move. A stream is copied instead. Exclusive and auto-delete queues stay behind.
//   - The account is the final check of a move for the operator: for each queue, the messages found, moved and left at the source.
//   - A client is passed through if it connects to Warren while the old cluster is the home, so that Warren relays its connection.
//   - A sharded queue is bound to a hash exchange. An inlet is a fanout exchange through which the mover reaches one queue of the old
//     cluster.
//
// In the record (parameter.Adoption), Here means that Warren is the home, Withheld lists the withheld queues, and Imported lists the
// definitions that Warren has taken from the old cluster. In an operator's request, Back asks for the way back. On a connection of the
// mover, URI.IsLocal means that the connection leads to Warren.
//
// Invariants: a message is acknowledged at its source only after the destination has confirmed it. Each change of the record names the
// version from which it was made, and every phase can be repeated from its start, so the next mover needs only the record. A queue that
// cannot be counted is never taken for empty.
package adopt
