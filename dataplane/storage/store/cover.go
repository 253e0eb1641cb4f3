package store

import (
	"errors"
	"fmt"
	"sync/atomic"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
)

// The cover is a preallocated file that holds disk space for messages which the store has accepted and the journal has yet to write. The
// journal writes in order, so a removal that would free space waits behind those messages. If another program fills the disk, the store
// releases the reserve (reserve.go) to write them. Were they larger than the reserve, the removal could never be written.
//
// So the cover holds space for all unwritten bytes beyond half the reserve, and grows before a message is accepted. The store counts the
// cover's space as free, and releases it when a write needs it.
const (
	coverFile = "journal/cover.dropped" // every version removes a file of that name at its start
	// coverEvery is how many bytes a queue may accept between two checks of the cover's size.
	coverEvery = 256 << 10
	// coverStep is how many bytes of the cover are released for one failed write. It is small because the other program may take whatever
	// the write leaves over.
	coverStep = 2 << 20
)

// spaceReservation is the state of the cover, which changes under space.mu. A claim is the size of a message that a queue has admitted and
// has not handed to the journal yet. The cover must include such a message although the journal does not count it.
type spaceReservation struct {
	file   vfs.File     // nil if the file does not exist
	size   atomic.Int64 // bytes allocated to the file
	claims atomic.Int64 // bytes of messages that are covered and not in the journal yet
	used   atomic.Bool  // whether the cover was needed since the disk was last measured

	unsupported bool // the file system cannot allocate
}

// coverNeeded is how large the cover has to be now.
func (s *Store) coverNeeded() int64 {
	claims := s.spaceReservation.claims.Load()          // Read claims first, because a claim ends only after its message counts as unwritten.
	return max(0, claims+s.unwritten()-s.space.floor/2) // the floor has the size of the reserve
}

// claimCover extends the cover for an admitted message of n bytes. It may wait for the disk, so the caller must not hold the queue's lock.
func (h *handle) claimCover(n int64) error {
	s := h.q.st
	s.spaceReservation.claims.Add(n - h.claimed.Swap(n))
	err := s.growCover()
	if err == nil {
		return nil
	}
	// wanted is the size of the largest refused message, which is kept until such a message fits.
	s.space.wanted.Store(max(s.space.wanted.Load(), n))
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	h.giveBackRoom()
	h.unreservedBytes = coverEvery // the next attempt checks the cover again
	return fmt.Errorf("message of %d bytes: %w: %w", n, backingqueue.ErrFull, err)
}

// unclaimCover ends the handle's claim on the cover, when its message has been handed to the journal or will not be stored.
func (h *handle) unclaimCover() {
	if h.claimed.Load() != 0 {
		h.q.st.spaceReservation.claims.Add(-h.claimed.Swap(0))
	}
}

// growCover enlarges the cover to the size that is needed now. It fails only if the disk has no room. A file system that cannot allocate
// gets no cover.
func (s *Store) growCover() (err error) {
	c, need := &s.spaceReservation, s.coverNeeded()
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

// shrinkCover reduces the cover to size bytes, and deletes the file if size is 0. The caller holds space.mu.
func (s *Store) shrinkCover(size int64) {
	c := &s.spaceReservation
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
	if size := s.spaceReservation.size.Load(); size > 0 && s.space.left.Load() < size {
		s.space.mu.Lock()
		defer s.space.mu.Unlock()
		s.shrinkCover(s.coverNeeded())
	}
}

// releaseCover frees a part of the cover for a write that failed. It returns false if there was nothing to free.
func (s *Store) releaseCover() bool {
	s.space.mu.Lock()
	defer s.space.mu.Unlock()
	size := s.spaceReservation.size.Load()
	s.shrinkCover(max(0, size-coverStep))
	return size > 0
}

// dropCover deletes the cover when the store is closed.
func (s *Store) dropCover() {
	s.space.mu.Lock()
	defer s.space.mu.Unlock()
	s.shrinkCover(0)
}
