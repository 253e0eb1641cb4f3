// Package removed keeps the messages that have left their queues without being consumed, so that an operator can find and replay them
// (docs/design/removed-messages.md). Start with [Shelf].
//
// # Terms
//
//   - A note says where some removed messages lie in one file, and when and why they were removed (note.go).
//   - A file is a journal file or a pack that has notes. It is known by its [record.Key], which survives every renaming. The file is live
//     while the store uses it, and shelved once the store has handed it over instead of deleting it (files.go).
//   - A share sums up the notes of one queue in one file. The shares are all that stays in memory.
//   - A message is wanted until its time is over, it is forgotten, or it is given up for space.
//   - To sieve a shelved file is to copy its wanted messages to a gathering file, and to delete it (sieve.go).
//   - A period is a time in which this node saw all removals of a queue, and a gap is a part of that time whose messages it no longer has
//     (coverage.go).
//
// # On disk
//
//	KEY.notes     the notes of a file
//	KEY.messages  a shelved journal file or pack, unchanged, and still in the journal's directory
//	KEY.gathered  a gathering file, with the framing of a pack
//	AHEAD.0, .1   the notes that had to be durable before their removals (ahead.go)
//	REPLAYED      the messages that were replayed (replayed.go)
//	STATE         the version of all this, the periods, the gaps, and what is to be forgotten
//
// All files but those with messages consist of records with msgpack payloads (log.go).
//
// # Failure
//
// No failure of a Shelf ends the store. Messages that cannot be kept become a gap.
package removed
