// Package deadletter routes a queue's dead letters and due delayed messages, and delivers them to their target queues through failures and
// failovers. Each letter is sent at least once, and a target recognises a repeat (docs/design/mirroring.md, Dead letters). Delayed messages
// that are due, and MQTT's wills and messages with QoS 2, travel in the same way. The source's declare.DeadLetters says which kind it
// sends: Due is set for delayed messages, and Released for those of MQTT.
//
// An [Outbox] belongs to the master of one queue, the source. It follows each letter until every target has it or will never take it. The
// message stays in the source until then, so the next master can send it again. A [Sweeper] belongs to a node. A target remembers the
// origin of a letter, which is the source's ID and the message's position, until the source says that the letter will not come again. If
// that notice was lost, the Sweeper asks the source.
//
// # Terms
//   - A flight is one letter on its way to one target, without an answer yet.
//   - A line holds the letters that wait for a target that is down, full or silent. Its window is how many of them may
//     be in flight.
//   - A letter is parked once it waits. The outbox keeps no message, and reads it from the source for each further
//     attempt.
//   - A queue keeps its letters (DeadLetters.Keep) if they must not be dropped: they wait for a route and for room.
//   - A loop is a group of queues that pass letters to each other without a consumer, by a time to live or a length limit.
//   - A miss is a reason why a letter does not reach a queue.
//   - An interval is the time between two calls of Outbox.Retry, and the outbox's unit of time. Other times are [clock.Even].
package deadletter
