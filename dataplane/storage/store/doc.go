// Package store keeps the messages of all queues of a node on disk, and recovers them at a start. It implements backingqueue.Store
// as design/storage.md lays it out. Start with Open.
//
// A Store has one queue for each ID, and a handle is a queue while it is open. A queue's index maps each position (seq) to a slot, which
// is the place of the message's record, in chunks of 256 positions.
//
// # Terms
//
//   - A record is alive, or wanted, while a queue's index points to it, and dead afterwards.
//   - To restate is to log a queue's [record.State] again. An exact State lists all held and delivered positions, so it supersedes earlier
//     removals.
//   - The janitor is the goroutine that frees disk space.
//   - The pager is the goroutine that frees memory. It writes transient messages to spill files. A flood is when it cannot keep up.
//   - The scrubber is the goroutine that reads all files regularly to find damage.
//   - The floor is the free space below which messages are refused. The disk alarm blocks publishers earlier, at twice the floor or more.
//     The disk is tight when it is near that alarm (space.nearAlarm).
//
// Other terms are defined at the top of their files: to retire (retire.go), to admit and to promise (space.go), the reserve (reserve.go),
// the workspace (workspace.go), a loan (loan.go), the cover (cover.go), a set (aside.go), a kept queue (kept.go) and the shelf
// (removed.go).
//
// # What happens to a message
//
// Append logs it in the journal that all queues share (package journal) and holds it in the queue's index (index.go), its
// body in memory. The committer makes it durable and tells the queue's owner. If it is removed soon, that was all: when
// its journal file gets old nothing in it is alive and the file is dropped. If not, the janitor (janitor.go, retire.go)
// makes a pack of the file (package pack), and later copies the survivors of sparse packs to a new one (compact.go). It also
// converts the segments of older releases to packs (convert.go). It does none of this before UsePacks. During a disk alarm it copies more
// (reclaim.go), and while it is behind it slows the publishers (pace.go).
//
// When bodies take more than the budget the
// pager (pager.go) forgets those that the disk has, and writes transient ones to disk; Get (read.go) reads them back,
// ahead if a backlog is read in order.
//
// # Who runs
//
// Besides the callers, five goroutines run: the journal's committer, the janitor, the pager, the scrubber, and the one that tends the
// shelf. Each queue has a lock, under which nobody waits for the disk. Store.mu guards the map of queues, and is taken before a queue's lock.
// Whoever moves records between files holds Store.work.
//
// # On disk
//
//	LOCK FORMAT BOOT COMPLETE SCRUB
//	journal/0000000001.journal     all queues, oldest first
//	digests/0000000001.digest      what the journal file of that number holds, without the messages (package journal); .digest2: a copy
//	journal/0000000001.pack        all queues, what outlived the journal; packs have numbers of their own
//	digests/0000000001.index       where the messages in the pack of that number are; .index2: a copy
//	queues/7/0000000001.segment    queue 7, what outlived the journal in a release without packs
//	queues/7/0000000001.transient  transient messages under memory pressure; deleted at start
//	removed/                       the shelf: dead journal files and packs whose messages can be replayed (package removed)
//	aside/TIME-NAME                a file that was found here and belongs elsewhere, kept for seven days
//	aside/TIME-queue-7/            what a copy of queue 7 had to give up: segments, a NOTE of what it is, STATE if it was the whole
//	                               copy, PROGRESS if publishing it again has begun (salvage.go)
//	aside/unfinished-7/            segments on their way into such a set; deleted at start
//
// FORMAT says the version of all this, and whose store it is (format.go); BOOT, whether there may have been a power failure;
// COMPLETE, since when no queue can have vanished (complete.go); SCRUB, where the scrubber goes on.
//
// Of a queue the journal always holds at least one State record: all of it but its entries, and at which positions those are. Whoever
// drops a journal file first logs the State of those whose newest is in it again. The same holds for the manifest of packs.
//
// # Recovery
//
// recover.go reads the journal once for the States, which say what segment files there must be, how long, and with which key; then the
// segments, several queues at once, and the indexes of the packs (recover_packs.go);
// then the journal again, applying every record (replay.go). Records that the segments already
// contain are applied again: the end of the log wins.
//
// Whatever is damaged, missing or not the file that was written here costs the messages in it and nothing else:
//
//   - Of a journal file, the digest says in the right place what was lost.
//   - Of a pack or segment, the next State in the journal says which messages the queue held. Those that were not found are lost; those that
//     it did not hold are gone, even if the file with their removal is damaged.
//   - Where the journal does not know what is missing, a queue is in doubt until its next State. Without one, its next record clears it if
//     the numbers of its records have no gap: each carries one.
//
// So a queue knows which messages it has lost (Queue.Lost, lost.go), keeps all others, and says Recovery.Damaged. A queue that stays in
// doubt says Recovery.MayHaveLostMore. Then what is alive is moved out of the old journal, so that the next start does not meet the damage again.
// TestHarm does all this to random stores.
//
// Damage that is met while the store runs costs the same: the messages are dropped from the queue, logged, and Options.OnDamage of the
// queue is called. Get and the janitor meet it, and the scrubber (scrub.go), which reads every file once a day. What it finds damaged
// on disk and still has in memory it writes again.
//
// # Failure
//
// A failed write or sync ends the store (backingqueue.ErrFatal, Options.OnFatal); nothing is tried again, but the store may be closed and
// opened anew. A full disk does not: messages
// are refused with backingqueue.ErrFull, and all else waits for room (space.go, quota.go).
package store
