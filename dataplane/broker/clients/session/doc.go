// Package session carries out what clients ask of queues and exchanges: it publishes, consumes, declares, binds and deletes.
//
// A [Service] belongs to one incarnation of the node. A [Session] is one connection's use of one virtual host; it owns the connection's
// exclusive queues. A channel checks what the user may do (access.go), finds the queues of a publish (package routing) and uses them through
// its queueproxy.Channel. All protocols call it through package door.
//
//	channel.go     publishes, deliveries, settlements
//	queues.go      consume, get, cancel, purge, delete
//	topology.go    declarations of exchanges, bindings and queues
//	replyto.go     replies that go from channel to channel (direct reply-to)
//	prefetch.go    the limit of all consumers of a channel together
//	access.go      what a user may do
//	errors.go      refusals in RabbitMQ's words
//	streams.go     consumers of streams
//	history.go     the replay of an x-recent-history exchange to a new binding
//	orphans.go     exclusive queues whose connection has ended
//
// A consumer gets the deliveries of its queue in order. Every operation checks the user's rights anew, and consumers and waiting
// operations end when a right is lost. No exclusive queue outlasts its connection for long.
//
// # Terms
//
//   - To propose a command is to have the cluster execute it on the metadata.
//   - A proxy stands for a queue, wherever its master is. The sink is the protocol's side of a channel.
//   - A delivery is drained once it is written to the client.
//   - A kept deletion can be undone for a while (undelete). An altered queue has got a new declaration from an operator, and still accepts
//     its former declarations.
//   - An exchange's own queue holds the messages of a delayed or history exchange.
//   - A link is a sender or receiver of AMQP 1.0, or, beside "shovel", a federation link.
//
// For the other terms, see [state.NodeIncarnation], [state.IsTable] (table) and [warren/dataplane/door] (adoption, mover, device, to
// settle).
package session
