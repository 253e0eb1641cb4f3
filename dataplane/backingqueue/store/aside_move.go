package store

import (
	"cmp"
	"errors"
	"io/fs"
	"iter"
	"path"
	"slices"

	"warren/dataplane/backingqueue"
	"warren/dataplane/backingqueue/pack"
	"warren/dataplane/backingqueue/segment"
	"warren/dataplane/vfs"
)

// Where the disk has no room for a copy of a queue, its messages are moved into their set in steps. A step copies the queue's
// messages of about one pack, takes them from the queue, copies the pack's other messages to a new one, and deletes it. So it needs
// the room that the janitor needs to copy that pack, gets it in the same way, and gives all of it back.
//
// The set has a step's messages durably before the queue loses them. After a crash they may be in both, and the rest of the queue becomes another set.

// stepSources is how many files a step takes messages from at most. It holds up the janitor's other jobs.
const stepSources = 4

// errSetDeleted ends the move of a deleted queue.
var errSetDeleted = errors.New("an operator has deleted the set")

// asideCount is a number of messages, and the bytes of their bodies.
type asideCount struct {
	messages int
	bytes    int64
}

// asideMover fills one set with messages of a queue, over any number of attempts.
type asideMover struct {
	s         *Store
	q         *queue
	label     Label
	ofDeleted bool // see SetDeletedAside
	refused   bool // a copy has found no room although the disk seemed to have enough

	path     string // of the set; empty: there is none yet
	count    asideCount
	segments uint32     // the number of the set's last segment
	step     *asideStep // nil between two steps. Store.work is held during a step
}

// asideStep is a step in the making. Its segments are in the queue's unfinished directory.
type asideStep struct {
	segments  *segment.Set
	sources   []uint32 // the packs and segments that its messages come from
	positions []backingqueue.Range
	count     asideCount
	size      int64 // of the records that are in no set
}

// moveQueue moves all messages of a queue that is not open, and returns the path of their set.
func (m *asideMover) moveQueue(entries iter.Seq2[backingqueue.Entry, error]) (string, error) {
	if m.ofDeleted { // the operator can delete the set even while there is no room for a step
		if err := m.ensureSet(); err != nil {
			return m.unlessDeleted(err)
		}
	}
	if err := m.move(entries); err != nil {
		return m.unlessDeleted(err)
	}
	return m.unlessDeleted(m.s.writeState(m.path, m.q))
}

// unlessDeleted is the result of a move, which also counts as done if the operator has deleted the set of a deleted queue.
func (m *asideMover) unlessDeleted(err error) (string, error) {
	if err != nil && m.ofDeleted && m.setIsGone() {
		m.s.log.Warn("a set in quarantine was deleted before it was complete; the rest of its messages is discarded", "aside", m.path)
		return m.path, nil
	}
	return m.path, err
}

// setIsGone reports whether an operator has deleted the set that is being filled, which shows in its missing NOTE.
func (m *asideMover) setIsGone() bool {
	if m.path == "" {
		return false
	}
	_, err := vfs.ReadFile(m.s.fs, m.path+"/"+noteFile)
	return errors.Is(err, fs.ErrNotExist)
}

// ensureSet makes the directory of the set. It may use reserved space, since the set is how an operator gets rid of the messages.
func (m *asideMover) ensureSet() error {
	s := m.s
	switch gone := m.setIsGone(); {
	case gone && m.ofDeleted:
		return errSetDeleted
	case m.path != "" && !gone:
		return nil
	}
	m.end()
	files := vfs.MakingRoom(s.fs, s.releaseReserve)
	dir := s.unfinishedPath(m.q.id) + "-set"
	if err := files.MkdirAll(dir); err != nil {
		return err
	}
	if err := writeNote(files, dir, m.q.id, m.label, 0, 0); err != nil {
		return err
	}
	m.path = s.newSetPath(m.q.id)
	s.beginAside(path.Base(m.path)) // nobody else knows the name
	if m.ofDeleted {
		held := (&handle{q: m.q}).Stats()
		s.growingSets.Store(path.Base(m.path), asideCount{held.Messages, held.Bytes})
	}
	if err := s.renameAside(dir, m.path); err != nil {
		m.end()
		return err
	}
	return nil
}

// end releases the set, so that others can read it, or removes the set if it has no segment. The mover then has no set.
func (m *asideMover) end() {
	if m.path == "" {
		return
	}
	if m.segments == 0 {
		_ = m.s.fs.RemoveAll(m.path) // otherwise it goes after seven days
	}
	m.s.growingSets.Delete(path.Base(m.path))
	m.s.endAside(path.Base(m.path))
	m.path, m.count, m.segments = "", asideCount{}, 0
}

// move writes the entries to the set in steps. After each step the queue gives up the step's messages, and their old files are deleted.
func (m *asideMover) move(entries iter.Seq2[backingqueue.Entry, error]) (err error) {
	defer func() {
		m.endStep()
		m.s.noteIfNoRoom(err)
	}()
	for e, err := range entries {
		if err != nil {
			return err
		}
		if m.stepEndsBefore(e.Seq) {
			if err := m.commitStep(); err != nil {
				return err
			}
		}
		if err := m.add(&e); err != nil {
			return err
		}
	}
	if m.step == nil {
		return m.ensureSet()
	}
	return m.commitStep()
}

// fileOf is the file in which a message outlasts a restart; 0: there is none.
func (m *asideMover) fileOf(seq uint64) uint32 {
	m.q.mu.Lock()
	defer m.q.mu.Unlock()
	if it, held := m.q.idx.get(seq); held && it.persistent && m.q.durable {
		return it.file
	}
	return 0
}

// stepEndsBefore reports whether the current step should be committed before the message at seq is added. A step ends where the messages go
// on in another file, once it is large enough or has stepSources files. A small step takes further files, in case the queue's positions
// alternate between them. Messages without a durable file end a step by its size alone.
func (m *asideMover) stepEndsBefore(seq uint64) bool {
	if m.step == nil {
		return false
	}
	file := m.fileOf(seq)
	if file == 0 {
		return m.step.size >= m.s.o.JournalFileSize
	}
	hasEnough := m.step.size >= min(m.s.space.floor, m.s.o.JournalFileSize)/4 || len(m.step.sources) == stepSources
	return hasEnough && !slices.Contains(m.step.sources, file)
}

// beginStep starts a step in an empty directory. It takes Store.work, which endStep releases.
func (m *asideMover) beginStep() error {
	if m.ofDeleted && m.setIsGone() {
		return errSetDeleted
	}
	dir := m.s.unfinishedPath(m.q.id)
	if err := m.s.fs.RemoveAll(dir); err != nil {
		return err
	}
	m.s.work.Lock()
	m.step = &asideStep{segments: segment.NewAfter(m.s.asideOptions(dir, m.q.id), m.segments)}
	return nil
}

// add writes a message to the step, and begins one if need be.
func (m *asideMover) add(e *backingqueue.Entry) error {
	s := m.s
	if m.step == nil {
		if err := m.beginStep(); err != nil {
			return err
		}
	}
	if err := m.addSourceOf(e.Seq); err != nil {
		return err
	}
	step := m.step
	_, _, size, err := step.segments.Append(entryHead(m.q.id, e), e.Message.Body, e.Seq)
	if err != nil {
		return err
	}
	s.wrote(int64(size))
	step.size += int64(size)
	step.count.messages++
	step.count.bytes += int64(len(e.Message.Body))
	step.positions = backingqueue.JoinRanges(step.positions, backingqueue.Range{First: e.Seq, Last: e.Seq})
	return nil
}

// addSourceOf adds the file of the message at seq to the step's sources, unless it is one already, and reserves disk space for copying all
// that is alive in that file. A journal file is turned into a pack first.
func (m *asideMover) addSourceOf(seq uint64) error {
	s, file := m.s, m.fileOf(seq)
	if file != 0 && file&segmentBits == 0 {
		if err := s.failUnlessNoRoom(s.retireThrough(file)); err != nil {
			return err
		}
		file = m.fileOf(seq)
	}
	if file == 0 || slices.Contains(m.step.sources, file) {
		return nil
	}
	m.step.sources = append(m.step.sources, file)
	if p, ok := s.packs.Info(file); ok {
		return s.promisePack(copySize(p), true)
	}
	for _, g := range m.q.segs.Files() { // the conversion has not reached it yet
		if g.ID == file {
			return s.promisePack(g.Size, true)
		}
	}
	return nil
}

// retireThrough retires a journal file, and those before it; work is held.
func (s *Store) retireThrough(file uint32) error {
	if complete := s.j.Complete(); len(complete) == 0 || complete[len(complete)-1].ID < file {
		if err := s.j.Turn(); err != nil {
			return err
		}
	}
	for _, f := range s.j.Complete() {
		if f.ID > file {
			break
		}
		if err := s.retire(f); err != nil {
			return err
		}
	}
	return nil
}

// failUnlessNoRoom ends the store after an error of the janitor's work, as the janitor would. It returns the error.
func (s *Store) failUnlessNoRoom(err error) error {
	if err != nil && !noRoom(err) && !s.stopping.Load() {
		s.j.Fail(err)
	}
	return err
}

// commitStep gives the step's messages to the set, takes them from the queue, and gives their old room back.
func (m *asideMover) commitStep() error {
	defer m.endStep()
	if err := m.addStepToSet(); err != nil {
		return err
	}
	if err := m.q.giveUp(m.step.positions); err != nil {
		return err
	}
	if err := m.s.j.Flush(); err != nil {
		return err
	}
	if err := m.s.failUnlessNoRoom(m.deleteSources()); !noRoom(err) { // what finds no room is left to the janitor
		return err
	}
	return nil
}

// addStepToSet makes the step's segments durable, renames them into the set's directory, and updates the counts in the set's NOTE.
func (m *asideMover) addStepToSet() error {
	s, step := m.s, m.step
	if err := step.segments.Commit(); err != nil {
		return err
	}
	if err := m.ensureSet(); err != nil {
		return err
	}
	for _, f := range step.segments.Files() {
		from := step.segments.Path(f.ID)
		if err := s.fs.Rename(from, m.path+"/"+path.Base(from)); err != nil {
			return err
		}
		m.segments = f.ID &^ segment.Bit
	}
	count := asideCount{m.count.messages + step.count.messages, m.count.bytes + step.count.bytes}
	if err := s.fs.SyncDir(m.path); err != nil {
		return err
	}
	if err := writeNote(s.fs, m.path, m.q.id, m.label, count.messages, count.bytes); err != nil {
		return err
	}
	m.count, step.size = count, 0
	return nil
}

// giveUp drops messages that a set has got. The queue counts them as lost, so that it does not pass for whole after a crash.
func (q *queue) giveUp(positions []backingqueue.Range) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range positions {
		q.release(r.First, r.Last)
	}
	if !q.durable {
		return nil
	}
	q.lose(positions)
	return q.putState()
}

// deleteSources deletes the files that the step has taken its messages from. While the disk has room, only the dead ones go.
func (m *asideMover) deleteSources() error {
	s := m.s
	if _, err := s.dropDead(); err != nil {
		return err
	}
	var packs []pack.Info
	for _, file := range m.step.sources {
		if p, ok := s.packs.Info(file); ok {
			packs = append(packs, p)
		}
	}
	slices.SortFunc(packs, func(a, b pack.Info) int { return cmp.Compare(a.Live, b.Live) })
	for _, p := range packs {
		if !s.space.tight.Load() && !m.refused {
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
	_, err := s.convert() // it deletes dead segments first
	return err
}

// endStep removes what the set has not got, and lets the janitor go on.
func (m *asideMover) endStep() {
	s, step := m.s, m.step
	if step == nil {
		return
	}
	_ = step.segments.Close()                    // what counts was synced
	_ = s.fs.RemoveAll(s.unfinishedPath(m.q.id)) // or the next step or start does
	s.space.quota.unlisted.Add(-step.size)
	s.endMove()
	s.returnReserve()
	m.step = nil
	s.work.Unlock()
}
