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
//   - A letter is a delivery in the form in which the run publishes it.
//   - A verdict is the destination's answer to a publish: confirmed, nacked or returned.
//   - A run's window (amqpclient.Window) bounds the bytes of the deliveries that it holds. All windows of a node share one
//     budget of memory. A body that does not fit may be spooled, that is, kept in a temporary file.
//   - A kept message is one that the destination cannot route. It stays unacknowledged while later messages are moved.
//   - To clean a job is to empty and delete the queue that it has declared at its source. Until that has succeeded, the
//     queue is a leftover.
//   - amqpclient.TakesResends reports whether the other broker is a Warren.
//
// Invariants: in the mode on-confirm, a delivery is acknowledged only after its publish was confirmed. Acknowledgements go
// in the order of delivery, except for kept messages. A run avoids giving deliveries back, because a source with a delivery limit drops them in the
// end. On one node, the jobs of one [Key] run one after the other.
package bridge
