package store

// While a disk alarm lasts, the space of removed messages has to come back whatever share of their files they have. So the janitor
// then copies every pack that has anything dead, the emptiest first, until the alarm ends.

const (
	// leastReclaimed is how many bytes must be dead in all files together for that, unless fewer would end the alarm. Without such a
	// limit, a pack would be copied again after each acknowledgement.
	leastReclaimed = 1 << 20
	// leastFromJournal is how many bytes must be dead in the journal for its current file to be retired early.
	leastFromJournal = 64 << 10
)

// reclaimable is how many bytes the janitor can give back by copying or deleting packs and journal files. It does not wait for the disk.
func (s *Store) reclaimable() int64 {
	dead := s.deadInJournal()
	for _, p := range s.packs.Files() {
		dead += max(0, p.Garbage())
	}
	return dead
}

// deadInJournal returns how many bytes retiring all journal files would free, less the States that would be logged again. It returns 0 if
// that is too little to be worth it.
func (s *Store) deadInJournal() (dead int64) {
	for _, f := range s.j.Files() {
		dead += f.Size - f.Wanted
	}
	restated := s.space.restated.Load()
	if dead < max(2*restated, leastFromJournal) {
		return 0
	}
	return dead - restated
}

// reclaims reports whether the janitor copies even files with few dead bytes. It does so during a disk alarm, if enough is dead in all
// files together.
func (s *Store) reclaims() bool {
	missing := s.space.missing.Load()
	return missing > 0 && s.packing.Load() && s.reclaimable() >= min(missing, leastReclaimed)
}

// worthALoan says whether a copy that gains little may use the floor and what the janitor can borrow. Another program that fills the
// disk could take those meanwhile. That risk is run only for the end of the alarm.
func (s *Store) worthALoan() bool {
	return s.space.aboveFloor() || s.reclaimable() >= s.space.missing.Load()
}
