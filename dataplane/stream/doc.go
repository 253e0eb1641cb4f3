// Package stream reads a stream: a quorum queue from which consumers remove nothing. The package is a pure core: it finds where a consumer starts,
// and collects the next batch from a copy.
//
// A stream has the same ring, store and synchronisation as any queue. Its master accepts publishes and removes old messages, but delivers nothing.
// Instead each consumer reads from a copy, on its own goroutine, so one consumer's slow disk read holds up nobody else.
//
// # Offsets and times
//
// A message's offset is its position in the queue minus one. Message.Expiry holds the time at which the master accepted the message. That time never
// decreases from one message to the next, so a start by time is found by binary search.
//
// A stream has no gaps. A copy whose synchronisation was interrupted drops the messages after its gap if it has to continue the stream. A restored or
// adopted message gets its original offset, and the master skips the unused offsets before it on all copies alike.
//
// # What is safe
//
// A position is safe when the master may send the publisher's confirm for it. Every later master then has the same message at that position.
// Consumers are given only safe messages. The master broadcasts the highest safe position, and no copy stores it. After a failover, all messages of
// the new master become safe once a majority has stored the beginning of its term.
//
// # Reading
//
// A consumer reads from the copy on its own node if that copy is synchronised, and otherwise polls the master's copy. It chooses the copy again for
// each batch, so after any failover it simply continues at its next offset.
//
// If the message at that offset is missing, only the copy's actor can tell whether retention has removed the message or the disk has lost it. A
// reader waits up to 30 s for another copy to supply a lost message. With the argument x-stream-await-copies it waits until all copies are
// synchronised. Shovels and adoptions set that argument, because they never come back to an offset that they have skipped.
//
// Retention leaves a message for at least a second after it became safe, so that consumers at the end of the stream miss nothing.
//
// # Terms
//
//   - An adopted message was moved here from a RabbitMQ cluster.
//
// For the other terms, see [warren/metadata/state.Member] (copy, master), [warren/metadata/state.Queue] (ring, term) and
// [warren/dataplane/gm/driver.Actor].
package stream
