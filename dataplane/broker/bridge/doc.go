// Package bridge moves messages from a queue of one broker to another broker over AMQP, for shovels, federation links and
// adoptions. Package transfer decides which message is published or acknowledged next; this package has the connections,
// the waiting and the retries.
//
// The main types:
//   - A [Runner] runs this node's jobs. A [Job] is one shovel, link or adoption. It makes attempts until it is done,
//     replaced by an edit, or given to another node, and shows its state through a [Progress].
//   - A [Flow] says how to move messages from one source queue to one destination. A run is one call of [Flow.Run].
//   - A [Dialer] opens a [Connection] for AMQP 0-9-1, and a [Sender] or [Receiver] for AMQP 1.0.
//
// Terms:
//   - A link is a federation link, except in the files on AMQP 1.0. An adoption is the migration of a virtual host between this cluster and
//     another (warren adopt).
//   - A letter (OutgoingMessage) is a delivery in the form in which the run publishes it.
//   - A verdict is the destination's answer to a publish: confirmed, nacked or returned.
//   - A run's window (amqpclient.Window) bounds the bytes of the deliveries that it holds. All windows of a node share one
//     budget of memory. A body that does not fit may be spooled, that is, kept in a temporary file.
//   - A kept message is one that the destination cannot route. It stays unacknowledged while later messages are moved.
//   - To clean a job is to empty and delete the queue that it has declared at its source. Until that has succeeded, the
//     queue is a leftover.
//   - A job's site is the name that stands for this cluster in the name of that queue; see [Site].
//   - "A Warren" is a broker that runs Warren, as opposed to RabbitMQ. amqpclient.SupportsResends reports whether the other broker is one.
//
// Invariants: in the mode on-confirm, a delivery is acknowledged only after its publish was confirmed. Acknowledgements go
// in the order of delivery, except for kept messages. A run avoids giving deliveries back, because a source with a delivery limit drops them in the
// end. On one node, the jobs of one [Key] run one after the other.
//
// # Memory
//
// A prefetch count limits the number of deliveries, but not their size. So a run does not read from its connection while its window is full. The
// exception is a run that waits for the broker's answer to a request, because the answer comes behind the deliveries.
//
// If a run only stopped reading, the source would keep the messages in its own memory. So a run asks a Warren to stop at half the window, with the
// consumer argument x-prefetch-bytes. RabbitMQ has no such argument, and closes a connection that is not read for 30 seconds. When a job connects
// again, it therefore asks for only as many messages of its usual size as fit the window.
//
// A spooled body needs no fsync, because the source keeps each message until the destination has confirmed it. The body's checksum is compared before
// its last frame is sent, so a damaged body is never published.
//
// # Unroutable messages
//
// A run does not requeue a message that the destination returns, because RabbitMQ counts that towards a delivery limit, and the message would come
// straight back. Nor does the run move the message to another queue, since an operator who clears the shovel expects to find it at the source. So the
// message stays unacknowledged, which has three consequences:
//
//   - The run acknowledges messages one by one, because a multiple acknowledgement would include the kept message.
//   - Kept messages use up the prefetch, so the run replaces its consumer on the same channel when they take half of it.
//   - The run copies each kept message to a temporary file, which frees its room in the window.
//
// AMQP does not tell a client of new bindings, so the run publishes the copies again in rounds.
//
// # The other broker
//
// Whatever another broker sends, the worst outcome must be that the one job fails. So the node uses its own clients, which refuse messages that they
// have not asked for.
//
// A queue's reported length can be out of date, so a job deletes its old queue only after a basic.get has found it empty. A Warren's queue can also
// look empty while another copy may still bring lost messages back. The job asks for that with the argument x-if-whole of a passive declaration.
package bridge
