package store

import (
	"cmp"
	"slices"
	"sync"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
)

// This file moves messages into quarantine in rounds, on a disk that has no room for a whole copy. A round empties about one pack. Each
// queue of the round takes a step: its mover copies the queue's messages from that pack to the queue's set in quarantine, and removes them
// from the queue. The round then copies the pack's other messages to a new pack, and deletes the old pack. So a round needs as much disk
// space as the janitor needs to compact that pack, gets it in the same way, and frees all of it again.
//
// Backlogs that have grown side by side share their packs. If each queue had rounds of its own, the messages of all other queues would be
// copied once for each queue. So all deleted queues share their rounds. Each round takes the pack that most of them need next. Queues that
// join late thus either catch up with the others, or wait until the others have finished and then go through the packs together.

// roundSources is how many files a round takes messages from at most. A round holds up the janitor's other jobs.
const roundSources = 4

// moveGroup is the movers that share their rounds.
type moveGroup struct {
	turn chan struct{} // holds a token while the goroutine of one mover runs a round for all movers

	mu     sync.Mutex
	movers []*asideMover
}

func newMoveGroup() *moveGroup { return &moveGroup{turn: make(chan struct{}, 1)} }

// run adds a mover to the group, and returns when the mover has moved all its entries or has failed.
func (g *moveGroup) run(m *asideMover) error {
	g.mu.Lock()
	g.movers = append(g.movers, m)
	g.mu.Unlock()
	for {
		select {
		case <-m.progress.ended:
			return m.progress.err
		case g.turn <- struct{}{}:
			g.runRound(m.s)
			<-g.turn
		}
	}
}

// runRound runs one round for the present movers, and releases the movers that have nothing more to do.
func (g *moveGroup) runRound(s *Store) {
	g.mu.Lock()
	round := moveRound{s: s, movers: slices.Clone(g.movers)}
	g.mu.Unlock()
	round.run()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.movers = slices.DeleteFunc(g.movers, func(m *asideMover) bool {
		if !m.progress.hasEntry {
			close(m.progress.ended)
		}
		return !m.progress.hasEntry
	})
}

// moveSource is a file that a round takes messages from.
type moveSource struct {
	file  uint32          // 0 for messages that are in no durable file
	queue backingqueue.ID // only for a segment, whose ID is not unique among the queues
}

// moveRound is one round. An error ends the moves of the movers that it concerns, and the other movers go on.
type moveRound struct {
	s       *Store
	movers  []*asideMover
	sources []moveSource
	size    int64 // bytes of the records that the steps have copied
}

// run holds Store.work from the first step until the round's old files are deleted.
func (r *moveRound) run() {
	for _, m := range r.movers {
		m.failIfAbandoned()
	}
	s := r.s
	s.work.Lock()
	defer s.work.Unlock()
	r.takeSteps()
	stepping := slices.DeleteFunc(slices.Clone(r.movers), func(m *asideMover) bool { return m.step == nil })
	err := r.commit(stepping)
	for _, m := range stepping {
		m.endStep()
		if err != nil {
			m.fail(err)
		}
	}
	s.endMove() // ends the reservation of promisePack
	s.endLoan() // allocates the janitor's workspace and the reserved space again
}

// takeSteps copies messages to the movers' steps until the round is large enough or has roundSources files. A small round takes further
// files, in case a queue's positions alternate between them.
func (r *moveRound) takeSteps() {
	for {
		for _, m := range r.movers {
			r.extendStep(m)
		}
		// space.floor is the free space below which messages are refused.
		largeEnough := r.size >= min(r.s.space.floor, r.s.o.JournalFileSize)/4
		first := r.moverWithNextSource()
		if largeEnough || len(r.sources) >= roundSources || first == nil {
			return
		}
		if err := r.addSourceOf(first); err != nil {
			if r.size == 0 { // A round that has already copied messages just ends here, which frees the space that it has taken.
				r.failMoversAt(first.nextSource(), err)
			}
			return
		}
	}
}

// failMoversAt ends the moves whose next entries are in a source that the round cannot take.
func (r *moveRound) failMoversAt(source moveSource, err error) {
	for _, m := range r.movers {
		if m.progress.hasEntry && m.nextSource() == source {
			m.fail(err)
		}
	}
}

// extendStep adds a mover's next entries to its step, as long as they are in the round's sources. Entries without a durable file are
// limited by the round's size alone.
func (r *moveRound) extendStep(m *asideMover) {
	for m.progress.hasEntry {
		source := m.nextSource()
		fitsWithoutFile := source.file == 0 && r.size < r.s.o.JournalFileSize
		if !fitsWithoutFile && !slices.Contains(r.sources, source) {
			break
		}
		r.size += m.addNextEntry()
	}
	if m.step != nil && len(r.movers) > 1 { // the write buffers of many steps must not pile up
		if err := m.step.segments.Commit(); err != nil {
			m.fail(err)
		}
	}
}

// moverWithNextSource returns a mover whose next entry is in the file that the round should take next, or nil if no mover has an entry
// left. The round prefers the file that most movers need, and among equals the oldest file.
func (r *moveRound) moverWithNextSource() (chosen *asideMover) {
	waiting := map[moveSource]int{}
	var best moveSource
	for _, m := range r.movers {
		if !m.progress.hasEntry {
			continue
		}
		source := m.nextSource()
		waiting[source]++
		order := cmp.Or(cmp.Compare(waiting[source], waiting[best]), cmp.Compare(best.file, source.file))
		if chosen == nil || order > 0 {
			chosen, best = m, source
		}
	}
	return chosen
}

// addSourceOf adds the file of a mover's next entry to the round's sources, and reserves disk space for copying all that is alive in that
// file. A journal file is turned into a pack first.
func (r *moveRound) addSourceOf(m *asideMover) error {
	s, source := r.s, m.nextSource()
	// A file ID without segmentBits names a journal file.
	if source.file != 0 && source.file&segmentBits == 0 {
		if err := s.failUnlessNoRoom(s.retireThrough(source.file)); err != nil {
			return err
		}
		source = m.nextSource()
	}
	if source.file == 0 {
		return nil
	}
	var size int64
	if p, ok := s.packs.Info(source.file); ok {
		size = copySize(p)
	}
	for _, g := range m.q.segs.Files() { // the conversion may not have reached the segment yet
		if g.ID == source.file {
			size = g.Size
		}
	}
	if err := s.promisePack(size, true); err != nil { // true: the copy frees space, so it may use the reserved space
		return err
	}
	r.sources = append(r.sources, source)
	return nil
}

// commit adds the steps' messages to their sets, removes them from their queues, and frees the disk space of their old files.
func (r *moveRound) commit(stepping []*asideMover) error {
	if len(stepping) == 0 {
		return nil
	}
	for _, m := range stepping {
		if err := m.commitStep(); err != nil {
			m.fail(err)
		}
	}
	if !slices.ContainsFunc(stepping, func(m *asideMover) bool { return m.step != nil }) {
		return nil
	}
	if err := r.s.j.Flush(); err != nil {
		return err
	}
	// If there is no room to compact the sources, the janitor does it later.
	if err := r.s.failUnlessNoRoom(r.deleteSources()); !noRoom(err) {
		return err
	}
	return nil
}

// deleteSources deletes the files that the round has taken its messages from. Files that still have live messages are compacted and deleted
// only if the disk is short of space.
func (r *moveRound) deleteSources() error {
	s := r.s
	if _, err := s.dropDead(); err != nil {
		return err
	}
	var packs []pack.Info
	for _, source := range r.sources {
		if p, ok := s.packs.Info(source.file); ok {
			packs = append(packs, p)
		}
	}
	slices.SortFunc(packs, func(a, b pack.Info) int { return cmp.Compare(a.Live, b.Live) })
	// A mover is refused if its whole copy ran out of space although the disk seemed to have enough.
	refused := slices.ContainsFunc(r.movers, func(m *asideMover) bool { return m.refused })
	for _, p := range packs {
		if !s.space.nearAlarm.Load() && !refused {
			break
		}
		if err := s.promisePack(copySize(p), true); err != nil {
			return err
		}
		if err := s.copyPacks([]pack.Info{p}); err != nil {
			return err
		}
		if _, err := s.dropDead(); err != nil {
			return err
		}
	}
	_, err := s.convert() // convert deletes dead segments first
	return err
}

// retireThrough takes a journal file, and all older ones, out of the journal, and keeps their live messages. The caller holds Store.work.
func (s *Store) retireThrough(file uint32) error {
	if complete := s.j.ClosedFiles(); len(complete) == 0 || complete[len(complete)-1].ID < file {
		if err := s.j.RotateAndFlush(); err != nil {
			return err
		}
	}
	for _, f := range s.j.ClosedFiles() {
		if f.ID > file {
			break
		}
		if err := s.retire(f); err != nil {
			return err
		}
	}
	return nil
}

// failUnlessNoRoom treats an error as the janitor would: any error but a full disk is fatal for the store. It returns err.
func (s *Store) failUnlessNoRoom(err error) error {
	if err != nil && !noRoom(err) && !s.stopping.Load() {
		s.j.Fail(err)
	}
	return err
}
