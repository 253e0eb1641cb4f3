// Package amqp10 speaks AMQP 1.0 with clients as RabbitMQ 4.2.5 does. The rules that hold for all protocols are in package door, the
// encoding in package amqp10wire, and the stored form of a message in package convert.
//
// A connection has a reader, which splits the input into frames and reassembles messages, and a writer. Each session is one [door.Channel]
// with one goroutine, which owns its links. That goroutine takes frames and the broker's events from an inbox, and never waits for its
// client or for room in a queue. A link that has to wait buffers its messages, while the other links continue.
//
// AMQP 1.0 shares its port with AMQP 0-9-1, whose server hands over the connections that begin with another protocol header.
//
// # Flow control
//
// Link credit reaches the queue. A consumer tells the queue's master the total number of deliveries that it may have received since it
// began. Because that number is a total and not an increment, it can be sent twice without harm. When the client drains a link or lowers
// its credit, the link waits for the master's answer, after which no earlier delivery is still in flight. The link then requeues the
// messages that the client no longer wants, and they count as never delivered.
//
// A link that sends its deliveries pre-settled still consumes from the queue with acknowledgements. So a message that waits for the
// session's window is not lost when the connection ends.
//
// A publish that finds no room holds back only its own link, which gets no more credit. The session's window never closes.
//
// # Terms
//
//   - The broker is the rest of the node, behind the door.
//   - A publisher is a link on which the client sends, and a consumer one on which it receives.
//   - The messages of a publisher that an alarm blocks wait in its backlog.
//   - To park a delivery is to let the pager (package outgoing) move it to the spool while it waits.
//   - The session's window is the standard's limit on transfer frames. A consumer's window is the door's limit; door.Channel.Drained
//     reopens it.
//   - The management link is a pair of links over which RabbitMQ's clients send HTTP-like requests to declare queues, exchanges and
//     bindings.
//
// For the other terms, see [warren/dataplane/door] (alarm, a consumer's window, spool).
package amqp10
