// Package journal is the write-ahead log that all queues of a node share: a sequence of files of bounded size, written by group commit.
//
// A queue writes through a Stream. Put copies a record into the batch that is being gathered and returns at once with the record's place;
// Sync wakes the committer, a goroutine that writes what has gathered with one write and one fdatasync, and then tells every stream of the
// batch how far it is durable. While it does so the next batch gathers, so the busier the node the more confirms share a sync, and an idle
// node waits for nobody. SyncSoon, for removals, waits up to 20 ms for somebody else's sync to share.
//
// The newest file is allocated ahead and filled with zeroes (prepare.go), so that a sync need not write the file's metadata as well.
// Recovery cuts the zeroes as it cuts a torn end. A file that is full, and the last one at Close, is cut to what was written.
//
// When the current file is full the next record begins a new one. Files are dropped oldest first by Drop, after the caller has moved what
// is still alive in them elsewhere, renamed to NAME.dropped and given back to the file system in steps. Load reads the files at start, and
// removes what is left of dropped ones. A file that becomes a pack, an immutable file of long-lived messages (package pack), leaves by
// HandOver instead.
//
// # Terms
//
//   - An entry is live, or wanted, until the caller takes it off its file's count with RemoveLive.
//   - A stream is one queue's sequence of changes, which are numbered by log sequence numbers (LSNs). A batch is what one commit writes,
//     and a chunk is one buffer of a batch.
//   - A lane is the separate file of a large entry, and a step is the part of a lane that one commit writes.
//   - A torn end is what a crash left of a batch that never became durable.
//
// Package record defines entries, marks, keys and holes.
//
// # Large entries
//
// An entry of 16 MiB or more gets a file of its own, which is written a MiB at a time between the batches (lane.go). It is never copied as
// a whole, and only its own stream waits for it.
//
// # Digests
//
// Each file has a digest in another directory (digest.go): which messages it holds, by queue and position, and a second copy of all its
// other records. It is a few bytes per batch, is written without a sync, and is read only at start. With it, Load knows
//
//   - that the newest file is missing, cut short, or an older version of itself: the digest says how long it was
//   - that a damaged end had been on disk, and is not torn
//   - that a file was written elsewhere: the digest has its key, and the key names the store (record.Owner)
//   - exactly which messages a damaged or missing file held, so that nothing but messages can be lost, and each loss has a name
//
// There are two copies of each digest, as a digest can be damaged, too. So Load shows its Visitor everything that the journal held, in the
// order in which it was written, whatever happened to any two files (told.go). Where more is damaged it says that something is missing
// there (Visitor.Unknown). It says the same of the end of the newest file, if that is gone after the process was killed: a digest that was
// not closed may be incomplete. If a file is whole and a copy of its digest is not, Load writes the digest anew.
//
// # Failure
//
// A full disk ends nothing (room.go): the batch waits in memory until there is room, messages are refused meanwhile, and nobody is told
// that anything is durable. Any other failed write or sync ends the journal: it is never tried again, every later call returns
// backingqueue.ErrFatal, and Options.OnFatal is called once.
package journal
