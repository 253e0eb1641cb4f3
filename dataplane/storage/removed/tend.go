package removed

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

const (
	// tendEvery is the time between two rounds of the tending, and so the longest time for which a note is pending.
	tendEvery = time.Second
	// expireMillis is the time between two checks for what is too old. A search hides such messages at once.
	expireMillis = 60_000
	// shareMemory and noteMemory estimate the bytes of memory of a share and of a pending note.
	shareMemory = 256
	noteMemory  = 192
	// roomShare is the part of the free space that the bounded messages may take: a quarter.
	roomShare = 4
	// shortageLogMillis is the least time between two entries in the log about messages that were given up.
	shortageLogMillis = 600_000
)

// Tend writes the notes, and keeps the Shelf within its bounds, until end is closed.
func (s *Shelf) Tend(end <-chan struct{}) {
	tick := time.NewTicker(tendEvery)
	defer tick.Stop()
	for {
		if s.step() {
			s.wakeUp()
		}
		select {
		case <-end:
			return
		case <-tick.C:
		case <-s.wake:
		}
	}
}

// step does the work that is due, but loads, sieves or deletes only one file, so that notes and searches need not wait long. It reports
// whether more work may be left.
func (s *Shelf) step() (more bool) {
	s.work.Lock()
	defer s.work.Unlock()
	s.refresh()
	err := errors.Join(s.makeDir(), s.deleteLost(), s.writeDue())
	more, errOfFile := s.tendFile()
	if err = errors.Join(err, errOfFile); err != nil && !s.failing {
		s.o.Log.Warn("cannot keep removed messages at present", "error", err)
	}
	s.failing = err != nil
	return more && err == nil
}

// refresh reads the cluster's time and its orders to forget. The caller holds s.work.
func (s *Shelf) refresh() {
	if orders := s.settings.Forgets(s.lastForget); len(orders) > 0 {
		s.obey(orders)
	}
	now, known := s.settings.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if known {
		s.now, s.oldest, s.state.Alive = now, now.Add(-s.settings.Time.Milliseconds()), now
		for i := range s.state.NodeGaps { // the gap of a crash ends when the node is up again
			if g := &s.state.NodeGaps[i]; g.When.Until == Forever {
				g.When.Until, g.LastQueue = now, s.state.LastQueue
			}
		}
	}
	if s.off {
		s.oldest = Forever
	}
}

// obey hides the messages of some orders to forget, and marks every file that may hold their bytes. The caller holds s.work.
func (s *Shelf) obey(orders []Forget) {
	live := s.o.LiveKeys()
	s.mu.Lock()
	defer s.mu.Unlock()
	concerned := false // The node may have stored one of the queues. It has periods of all copies that it had within the keeping time.
	for _, order := range orders {
		s.forgotten[order.Queue], s.lastForget = max(s.forgotten[order.Queue], order.Until), order.Number
		concerned = concerned || order.Queue.ID == 0 || s.periods[order.Queue.ID] != nil
	}
	s.state.Forgets, s.changed = append(s.state.Forgets, orders...), true
	for _, f := range s.files {
		for _, sh := range f.shares {
			if sh.when.From <= s.forgottenUntil(sh.queue) {
				f.loaded, concerned = false, true
			}
		}
	}
	if !concerned {
		return
	}
	for _, key := range live {
		s.toErase[key] = true
	}
	for key, f := range s.files {
		// Only a gathering file without unwanted bytes is known to hold nothing but what its notes list.
		if f.suffix != gatheredSuffix || f.size-f.wanted.bytes > gatheringHeader {
			f.erase, s.toErase[key] = true, true
		}
	}
}

// writeDue writes the pending notes and the state, and applies the keeping time, as far as each is due.
func (s *Shelf) writeDue() error {
	if s.now.Sub(s.expiredAt) >= min(expireMillis, max(s.settings.Time.Milliseconds()/4, tendEvery.Milliseconds())) {
		s.expiredAt = s.now
		s.expire()
	}
	var err error
	switch {
	case s.now.Sub(s.ahead.rolledAt) >= rollMillis:
		err = s.roll(false)
	case s.now == s.notedAt || s.now.Sub(s.notedAt) >= tendEvery.Milliseconds()/2: // the time stands still while it is unknown
		s.notedAt = s.now
		err = s.writeAllNotes()
	}
	if s.now.Sub(s.savedAt) >= aliveMillis {
		s.markChanged()
	}
	if s.savedAt == 0 || s.now.Sub(s.savedAt) >= saveMillis {
		err = errors.Join(err, s.saveIfChanged())
	}
	return err
}

// expire drops all that is older than the keeping time.
func (s *Shelf) expire() {
	s.expireCoverage()
	s.expireReplayed()
	live := map[record.Key]bool{}
	for _, key := range s.o.LiveKeys() {
		live[key] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.toErase, func(key record.Key, _ bool) bool { return !live[key] && s.files[key] == nil })
	overdue := s.oldest.Add(-s.settings.Time.Milliseconds()/4 - maxNoteMillis)
	for _, f := range s.files {
		if f.wanted.when.From < s.oldest {
			f.dropShares(func(_ shareID, sh *share) bool { return sh.when.Until < s.oldest })
		}
		// A share that is extended now and then never expires as a whole, so its old messages are sieved out.
		if len(f.shares) > 0 && f.wanted.when.From < overdue {
			f.loaded, f.erase = false, true
		}
	}
	// The newest order stays, because its number says which orders are known.
	for len(s.state.Forgets) > 1 && s.state.Forgets[0].Until < s.oldest {
		if order := s.state.Forgets[0]; s.forgotten[order.Queue] == order.Until {
			delete(s.forgotten, order.Queue)
		}
		s.state.Forgets = s.state.Forgets[1:]
	}
}

// deleteLost turns the shares of lost files into gaps, and deletes the notes. The caller holds s.work.
func (s *Shelf) deleteLost() error {
	s.mu.Lock()
	lost := s.filesWhere(func(f *file) bool { return f.lost && !f.shelving })
	s.mu.Unlock()
	for _, f := range lost {
		f.failedReads = mostFailedReads // the notes are about to go, so a failed read must become a gap now
		_ = s.load(f)
		s.mu.Lock()
		s.giveUpShares(f, everyShare)
		s.unlist(f)
		s.mu.Unlock()
	}
	var err error
	for _, f := range lost {
		err = errors.Join(err, s.deleteFile(f, true))
	}
	return err
}

// unlist takes a file out of s.files, so that no note is added to it any more. The caller holds s.work and s.mu.
func (s *Shelf) unlist(f *file) {
	delete(s.files, f.key)
	if s.gathering == f {
		s.gathering = nil
	}
}

// giveUpShares turns the chosen shares of a file into gaps. The caller holds s.work and s.mu.
func (s *Shelf) giveUpShares(f *file, chosen func(shareID, *share) bool) {
	before := f.wanted.bytes
	f.dropShares(func(id shareID, sh *share) bool {
		if chosen(id, sh) && sh.when.Until >= s.oldest {
			s.addQueueGap(id, sh)
		}
		return chosen(id, sh)
	})
	s.givenUpSinceEntry += before - f.wanted.bytes
	if s.givenUpSinceEntry > 0 && !s.off && s.now.Sub(s.shortageLoggedAt) >= shortageLogMillis {
		s.o.Log.Info("removed messages are given up before their time, to stay within the bounds of disk space and memory",
			"bytes", s.givenUpSinceEntry)
		s.shortageLoggedAt, s.givenUpSinceEntry = s.now, 0
	}
}

// boundedBytes is the part of a file that counts towards the bound in bytes. The unwanted bytes are divided in proportion between
// operators' removals and the others.
func (f *file) boundedBytes() int64 {
	if f.wanted.byOperator == 0 {
		return f.size + f.notes.size
	}
	return int64(float64(f.size+f.notes.size) * (1 - float64(f.wanted.byOperator)/float64(f.wanted.bytes)))
}

// needsSieve reports whether a shelved file must be erased, or whether a copy would free more than it writes.
func (f *file) needsSieve() bool {
	return f.size > 0 && (f.erase || 2*f.wanted.bytes < f.size-gatheringHeader)
}

// tendFile does the most pressing work on one file, and reports whether there was any.
func (s *Shelf) tendFile() (worked bool, _ error) {
	room, memory := s.o.Room(), s.o.Memory()
	s.mu.Lock()
	var bounded int64
	for _, f := range s.files {
		bounded += f.boundedBytes()
		memory -= int64(len(f.shares)*shareMemory + len(f.pending)*noteMemory)
	}
	bound := min(s.settings.Bytes, (room+bounded)/roomShare)
	usable := s.filesWhere(func(f *file) bool { return !f.lost && !f.shelving })
	first := func(chosen func(*file) bool) *file {
		if i := slices.IndexFunc(usable, chosen); i >= 0 {
			return usable[i]
		}
		return nil
	}
	unloaded := first(func(f *file) bool { return !f.loaded })
	unwanted := first(func(f *file) bool { return f.loaded && len(f.shares) == 0 })
	sparse := first(func(f *file) bool { return f.needsSieve() })
	behind := bounded > 2*bound+4*s.o.FileSize // sieving does not keep up with the removals
	switch {
	case unwanted != nil:
		s.unlist(unwanted)
		s.mu.Unlock()
		return true, s.deleteFile(unwanted, bounded > bound)
	case memory < 0 && len(usable) > 0:
		usable[0].lost = true
	case unloaded != nil:
		s.mu.Unlock()
		return true, s.load(unloaded)
	case sparse != nil && (sparse.erase || !behind):
		s.mu.Unlock()
		return true, s.sieve(sparse, room, bounded > min(bound, 4*s.o.FileSize))
	case bounded > bound && s.evict(usable, bounded-bound):
	default:
		s.mu.Unlock()
		if sparse != nil {
			return true, s.sieve(sparse, room, true)
		}
		return false, nil
	}
	s.mu.Unlock()
	return true, nil
}

// evict gives up about so many bytes of the queue that has removed the most within the keeping time, oldest first. Otherwise a queue that
// drops messages by design would displace all others. It spares operators' removals, and reports whether it has found anything else. The
// caller holds s.work and s.mu.
func (s *Shelf) evict(files []*file, bytes int64) bool {
	files = slices.DeleteFunc(files, func(f *file) bool { return f.boundedBytes() == 0 })
	removedBytes := map[backingqueue.ID]int64{}
	for _, f := range files {
		for id, sh := range f.shares {
			if !id.byOperator {
				removedBytes[id.queue] += sh.bytes
			}
		}
	}
	if len(removedBytes) == 0 {
		return false
	}
	for queue := range removedBytes {
		removedBytes[queue] += s.gaps[shareID{queue: queue}].Bytes
	}
	victim := shareID{queue: slices.MaxFunc(slices.Collect(maps.Keys(removedBytes)), func(a, b backingqueue.ID) int {
		return cmp.Or(cmp.Compare(removedBytes[a], removedBytes[b]), cmp.Compare(a, b))
	})}
	files = slices.DeleteFunc(files, func(f *file) bool { return f.shares[victim] == nil })
	slices.SortStableFunc(files, func(a, b *file) int { return cmp.Compare(a.shares[victim].when.Until, b.shares[victim].when.Until) })
	for _, f := range files {
		if bytes <= 0 {
			break
		}
		bytes -= f.shares[victim].bytes
		s.giveUpShares(f, func(id shareID, _ *share) bool { return id == victim })
		if s.gathering == f { // so that the file can be sieved, and the queue's later messages begin a new share
			s.gathering = nil
		}
	}
	return true
}
