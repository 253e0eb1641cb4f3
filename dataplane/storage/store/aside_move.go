package store

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"iter"
	"path"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/segment"
)

// This file quarantines a queue's messages when the disk has no room for a whole copy. The messages are moved to their set, a directory in
// aside/, in steps. A step copies a batch of messages to the set and then removes them from the queue. Each queue takes one step in a round
// (aside_round.go).
//
// A step's messages are durable in the set before they leave the queue. After a crash they may be in both, and the rest of the queue
// becomes another set.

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
	ofDeleted bool // the queue is deleted; see SetDeletedAside
	refused   bool // A whole copy ran out of space although the disk seemed to have enough.

	path     string // the set's directory; empty if there is none yet
	count    asideCount
	segments uint32     // the number of the set's last segment
	step     *asideStep // nil between two rounds
	progress moveProgress
}

// moveProgress is the state of one attempt of a mover. While the mover is in a moveGroup, only the goroutine that has the group's turn may
// use the mover.
type moveProgress struct {
	ctx      context.Context
	next     func() (backingqueue.Entry, error, bool)
	entry    backingqueue.Entry // the next entry, which is in no step yet
	hasEntry bool               // false after the last entry, and after an error
	err      error
	ended    chan struct{} // closed when the mover leaves its group
}

// asideStep is the batch of messages that a mover is currently copying. Its segments are in the queue's unfinished directory.
type asideStep struct {
	segments  *segment.Set
	positions []backingqueue.Range
	count     asideCount
	size      int64 // bytes of the records that are not in the set yet
}

// moveQueue moves all messages of a queue that is not open, and returns the path of their set.
func (m *asideMover) moveQueue(ctx context.Context, entries iter.Seq2[backingqueue.Entry, error]) (string, error) {
	if m.ofDeleted { // The set is created first, so that the operator can delete it even while there is no room for a step.
		if err := m.ensureSet(); err != nil {
			return m.unlessDeleted(err)
		}
	}
	if err := m.move(ctx, entries); err != nil {
		return m.unlessDeleted(err)
	}
	return m.unlessDeleted(m.s.writeState(m.path, m.q))
}

// unlessDeleted returns the set's path and err. It discards err if the queue is deleted and the operator has deleted its set too, because
// the move then counts as done.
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

// ensureSet creates the set's directory if it does not exist. It may use the reserved disk space, because an operator needs the set in
// order to delete the messages.
func (m *asideMover) ensureSet() error {
	s := m.s
	switch gone := m.setIsGone(); {
	case gone && m.ofDeleted:
		return errSetDeleted
	case m.path != "" && !gone:
		return nil
	}
	m.end()
	files := vfs.RetryingWhenFull(s.fs, s.releaseReserve)
	dir := s.unfinishedPath(m.q.id) + "-set"
	if err := files.MkdirAll(dir); err != nil {
		return err
	}
	if err := writeNote(files, dir, m.q.id, m.label, 0, 0); err != nil {
		return err
	}
	m.path = s.newSetPath(m.q.id)
	s.claimSet(path.Base(m.path)) // cannot fail, because the name is new
	if m.ofDeleted {
		held := (&handle{q: m.q}).Stats()
		s.growingSets.Store(path.Base(m.path), asideCount{held.Messages, held.Bytes}) // the count that the complete set will have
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
		_ = m.s.fs.RemoveAll(m.path) // after a failure, the set expires in seven days
	}
	m.s.growingSets.Delete(path.Base(m.path))
	m.s.releaseSet(path.Base(m.path))
	m.path, m.count, m.segments = "", asideCount{}, 0
}

// move writes the entries to the set in steps. After each step the step's messages are removed from the queue, and their old files are
// deleted. Only deleted queues share their rounds, because a caller is waiting for every other kind of move.
func (m *asideMover) move(ctx context.Context, entries iter.Seq2[backingqueue.Entry, error]) error {
	next, stop := iter.Pull2(entries)
	defer stop()
	m.progress = moveProgress{ctx: ctx, next: next, ended: make(chan struct{})}
	m.advance()
	var err error
	switch {
	case m.progress.err != nil:
		err = m.progress.err
	case !m.progress.hasEntry:
		err = m.ensureSet()
	case m.ofDeleted:
		err = m.s.deletedMoves.run(m)
	default:
		err = newMoveGroup().run(m)
	}
	m.s.noteIfNoRoom(err)
	return err
}

// advance reads the next entry.
func (m *asideMover) advance() {
	var err error
	m.progress.entry, err, m.progress.hasEntry = m.progress.next()
	if err != nil {
		m.fail(err)
	}
}

// fail ends the attempt with an error, and discards the current step.
func (m *asideMover) fail(err error) {
	m.progress.hasEntry, m.progress.err = false, cmp.Or(m.progress.err, err)
	m.endStep()
}

// failIfAbandoned ends the attempt if its context has ended, or if an operator has deleted the set of a deleted queue.
func (m *asideMover) failIfAbandoned() {
	if err := m.progress.ctx.Err(); err != nil {
		m.fail(err)
	} else if m.ofDeleted && m.setIsGone() {
		m.fail(errSetDeleted)
	}
}

// nextSource returns the file that stores the next entry durably, or the zero value if the entry would not survive a restart.
func (m *asideMover) nextSource() moveSource {
	m.q.mu.Lock()
	defer m.q.mu.Unlock()
	it, held := m.q.idx.get(m.progress.entry.Seq)
	switch {
	case !held || !it.persistent || !m.q.durable:
		return moveSource{}
	case pack.IsPackID(it.file):
		return moveSource{file: it.file}
	}
	return moveSource{file: it.file, queue: m.q.id}
}

// addNextEntry writes the next entry to the step, and advances. It returns the size of the entry's record, or 0 after an error.
func (m *asideMover) addNextEntry() int64 {
	size, err := m.add(&m.progress.entry)
	if err != nil {
		m.fail(err)
		return 0
	}
	m.advance()
	return size
}

// add writes a message to the step, and begins a step in an empty directory if there is none.
func (m *asideMover) add(e *backingqueue.Entry) (int64, error) {
	s := m.s
	if m.step == nil {
		dir := s.unfinishedPath(m.q.id)
		if err := s.fs.RemoveAll(dir); err != nil {
			return 0, err
		}
		m.step = &asideStep{segments: segment.NewAfter(s.asideOptions(dir, m.q.id), m.segments)}
	}
	step := m.step
	_, _, size, err := step.segments.Append(entryHead(m.q.id, e), e.Message.Body, e.Seq)
	if err != nil {
		return 0, err
	}
	s.noteJanitorWrite(int64(size))
	step.size += int64(size)
	step.count.messages++
	step.count.bytes += int64(len(e.Message.Body))
	step.positions = backingqueue.JoinRanges(step.positions, backingqueue.Range{First: e.Seq, Last: e.Seq})
	return int64(size), nil
}

// commitStep adds the step's messages to the set, and then removes them from the queue.
func (m *asideMover) commitStep() error {
	if err := m.addStepToSet(); err != nil {
		return err
	}
	return m.q.removeMovedAsLost(m.step.positions)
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
		m.segments = f.ID &^ segment.IDBit // the file's ID without the bit that marks a segment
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

// removeMovedAsLost removes messages that have been moved to a set. The queue records them as lost, so that it is not mistaken for a complete copy
// after a crash.
func (q *queue) removeMovedAsLost(positions []backingqueue.Range) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range positions {
		q.release(r.First, r.Last)
	}
	if !q.durable {
		return nil
	}
	q.markLost(positions)
	return q.putState()
}

// endStep ends the current step, if there is one, and deletes any of its files that were not added to the set.
func (m *asideMover) endStep() {
	s, step := m.s, m.step
	if step == nil {
		return
	}
	_ = step.segments.Close()                    // the segments in the set are already synced
	_ = s.fs.RemoveAll(s.unfinishedPath(m.q.id)) // after a failure, the next step or start removes it
	// noteJanitorWrite has counted the step's bytes. Those that did not reach the set are taken off again.
	s.space.quota.unlisted.Add(-step.size)
	s.space.moved.Add(-step.size)
	m.step = nil
}
