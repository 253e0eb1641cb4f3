package store

import (
	"time"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
)

// During a disk alarm, the janitor also compacts packs whose messages are mostly still alive. The reason is that the purge of one queue may
// leave only a small part of each pack dead. Such a copy writes much more than it frees. So the janitor makes it only if the copies
// together can end the alarm, and pack.Info.ReclaimableAt decides which dead bytes count for that.

// minJournalGain is how many bytes must be dead in the journal for its current file to be retired early.
const minJournalGain = 64 << 10

// reclaimable returns how many bytes of removed messages the janitor could give back by copying or deleting packs and journal files,
// including the packs that consumers still work on. It does not wait for the disk.
func (s *Store) reclaimable() int64 {
	dead := s.deadInJournal()
	for _, p := range s.packs.Files() {
		dead += p.Reclaimable()
	}
	return dead
}

// deadInJournal returns how many bytes retiring all journal files would free, less the queues' State records, which would be logged again.
// It returns 0 if that is too little to be worth it.
func (s *Store) deadInJournal() (dead int64) {
	for _, f := range s.j.Files() {
		dead += f.Size - f.LiveBytes // LiveBytes is the size of the file's entries that are still needed
	}
	// restated is the size of the queues' State records.
	restated := s.space.restated.Load()
	if dead < max(2*restated, minJournalGain) {
		return 0
	}
	return dead - restated
}

// canEndAlarm reports whether there is a disk alarm that the janitor can end now by copying files that are mostly alive.
func (s *Store) canEndAlarm(now time.Time) bool {
	missing := s.space.missing.Load()      // how many more bytes must be free to end the alarm; 0 without an alarm
	if missing == 0 || !s.packing.Load() { // packing is false in a store that has no packs yet
		return false
	}
	gain := s.deadInJournal()
	for _, p := range s.packs.Files() {
		gain += p.ReclaimableAt(now)
	}
	return gain >= missing
}

// removalKind distinguishes a purge from the work of consumers, for a queue that holds messages from the position first to the position
// last. The store does not know why messages are removed, so a removal counts as a purge if it covers more than half of those positions.
func removalKind(removed []backingqueue.Range, first, last uint64) pack.Removal {
	var covered uint64
	for _, r := range removed {
		if from, to := max(r.First, first), min(r.Last, last); from <= to {
			covered += to - from + 1
		}
	}
	if covered > (last-first+1)/2 {
		return pack.AtOnce
	}
	return pack.Gradual
}
