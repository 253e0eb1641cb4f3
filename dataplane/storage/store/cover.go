package store

import (
	"errors"
	"fmt"
	"sync/atomic"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
)

// The journal writes in order. If another program fills the disk under accepted messages that are larger than the reserve, the removals
// behind them could never be written. So a file holds disk space for all that waits for the journal beyond half the reserve, from before
// a message is accepted. The store counts that space as free, and gives it back when a write needs it.
const (
	coverFile = "journal/cover.dropped" // every version removes a file of that name at its start
	// coverEvery is how many bytes a queue takes between two looks at the cover.
	coverEvery = 256 << 10
	// coverStep is how much is given back for one write that failed. The other program may take whatever is left over.
	coverStep = 2 << 20
)

// cover is the file that holds disk space for accepted messages which the journal has yet to write. It changes under space.mu.
type cover struct {
	file   vfs.File     // nil: there is none
	size   atomic.Int64 // allocated
	claims atomic.Int64 // bytes of messages that are covered and not in the journal yet
	used   atomic.Bool  // it was needed since the disk was last measured

	unsupported bool // the file system cannot allocate
}

// coverNeeded is how large the cover has to be now.
func (s *Store) coverNeeded() int64 {
	claims := s.cover.claims.Load() // first: a claim ends after its message counts as unwritten
	return max(0, claims+s.unwritten()-s.space.floor/2)
}

// claim has the cover include a message of n bytes that was admitted. It may wait for the disk, so the queue's lock is not held.
func (h *handle) claim(n int64) error {
	s := h.q.st
	s.cover.claims.Add(n - h.claimed.Swap(n))
	err := s.growCover()
	if err == nil {
		return nil
	}
	s.space.wanted.Store(max(s.space.wanted.Load(), n))
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	h.giveBackRoom()
	h.uncovered = coverEvery // the next attempt looks again
	return fmt.Errorf("message of %d bytes: %w: %w", n, backingqueue.ErrFull, err)
}

// unclaim ends a claim: the message is in the journal, or will not come.
func (h *handle) unclaim() {
	if h.claimed.Load() != 0 {
		h.q.st.cover.claims.Add(-h.claimed.Swap(0))
	}
}

// growCover enlarges the cover to the size that is needed now. It fails only if the disk has no room. A file system that cannot allocate
// gets no cover.
func (s *Store) growCover() (err error) {
	c, need := &s.cover, s.coverNeeded()
	if need == 0 {
		return nil
	}
	s.space.mu.Lock()
	defer s.space.mu.Unlock()
	c.used.Store(true)
	if need <= c.size.Load() || c.unsupported {
		return nil
	}
	if c.file == nil {
		c.file, err = s.fs.Create(s.dir(coverFile))
	}
	if err != nil {
		c.file = nil
	} else if err = c.file.Allocate(need); err == nil {
		c.size.Store(need)
	} else {
		s.shrinkCover(c.size.Load()) // a part may have been allocated
	}
	c.unsupported = errors.Is(err, errors.ErrUnsupported)
	if !noRoom(err) {
		return nil
	}
	s.NoteNoRoom(need - c.size.Load())
	return err
}

// shrinkCover gives back what the cover has beyond size; space.mu is held.
func (s *Store) shrinkCover(size int64) {
	c := &s.cover
	if c.file == nil || size > c.size.Load() {
		return
	}
	var err error
	c.size.Store(size)
	if size > 0 {
		err = c.file.Truncate(size)
	} else {
		err, c.file = errors.Join(c.file.Close(), s.fs.Remove(s.dir(coverFile))), nil
	}
	if err != nil {
		s.log.Debug("could not give back disk space that was held for accepted messages", "error", err)
	}
}

// trimCoverIfShort shrinks the cover to what is still needed after a commit, if the disk has less room left than the cover takes.
func (s *Store) trimCoverIfShort() {
	if size := s.cover.size.Load(); size > 0 && s.space.left.Load() < size {
		s.space.mu.Lock()
		defer s.space.mu.Unlock()
		s.shrinkCover(s.coverNeeded())
	}
}

// releaseCover gives back a part of the cover for a write that failed; false: there is none.
func (s *Store) releaseCover() bool {
	s.space.mu.Lock()
	defer s.space.mu.Unlock()
	size := s.cover.size.Load()
	s.shrinkCover(max(0, size-coverStep))
	return size > 0
}

// dropCover deletes the cover when the store is closed.
func (s *Store) dropCover() {
	s.space.mu.Lock()
	defer s.space.mu.Unlock()
	s.shrinkCover(0)
}
