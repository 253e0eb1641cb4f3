// Package origin keeps what a node's clients have under way with one queue, and repeats it to each new master, so that
// a failover loses nothing. It is the channels' half of a queue: each node has one [Attachment] for each queue that its
// channels publish to or consume from, whether the master is here or elsewhere (mirroring.md, "Origins", "Failover, as
// a client sees it").
//
// An Attachment keeps publishes until the master confirms them, acknowledgements until their removal is stable,
// consumers, deliveries that were not acknowledged, and calls that were not answered. When the master changes, or the
// link to it was broken, the attachment tells all that to the present master (package protocol) and goes on. A client
// on a node that stays up notices nothing but a pause. Each publish is answered exactly once.
//
// An Attachment is a deterministic core without goroutine, lock, clock or socket. Its owner serialises the calls, takes
// the Outputs after each (or after several, which makes batches), and carries them out in order. Start reading with
// attachment.go, then session.go for what happens when a master changes.
//
// # Terms
//   - A session is one conversation with a master, and begins with Hello and Welcome.
//   - Each channel is an origin, and numbers its publishes from 1. To name an origin is to tell the master its ID and the short reference
//     (ref) that stands for it in the session.
//   - A publish is kept until it is answered. A void publish was nacked, and only keeps its number from being missing.
//   - To settle a delivery is to acknowledge, reject or return it. A return gives the message back to the queue.
//   - Credit limits what is under way: the master grants it for publishes, and the node for each consumer's
//     deliveries. The window is the credit at the beginning of a session. Room is how many bytes the link to the
//     master takes now.
//   - An open batch is a message in the outputs to which further items may still be added.
//   - A [FanOutPermit] is a permit to send a message that goes to many queues (fanout.go).
//   - In a planned move, the master passes its role on without a failure. It first sends the message Pause, and Resume if it stays after
//     all. The methods Attachment.Pause and Attachment.Resume have nothing to do with these messages.
//
// For the other terms, see [warren/metadata/state.Queue.Epoch], [backingqueue.OriginID] (origin), [warren/dataplane/queue.Letter] and
// [warren/dataplane/queue/protocol] (stable).
package origin
