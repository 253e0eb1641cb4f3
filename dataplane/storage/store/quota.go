package store

import (
	"crypto/rand"
	"errors"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
)

// This file detects disk quotas. A file system may refuse writes although it reports free space: under a quota of a user, a group or a
// btrfs subvolume, or without inodes. The store then takes the current size of its own files as its quota, and counts as free only the
// space that it has freed since. While the disk alarm lasts for that reason, the janitor measures the real room with a probe file, because
// the quota may have been raised, or other files deleted.

const (
	probeFile = "journal/probe.dropped" // every version removes a file of that name at its start
	// probeEvery is the least time between two probes. A slow probe is followed by a pause of probeRest times its duration.
	probeEvery = time.Second
	probeRest  = 10
	// ampleFloors is how much space must be usable for the store to trust the file system's figure again, in multiples of the floor.
	ampleFloors = 16
)

// quota is what the store has found out about a limit that the file system does not report.
type quota struct {
	refused  atomic.Bool  // a write has failed for lack of space since the last measurement
	hidden   atomic.Int64 // Bytes that the file system reported as free beyond the quota, at the last measurement.
	unlisted atomic.Int64 // bytes that were written to files which ownSize does not list

	// The following fields are guarded by space.mu. known says that a quota is assumed, and logged that the warning about it has been
	// logged.
	known     bool
	logged    bool
	bytes     int64 // the assumed quota: the limit for ownSize
	nextProbe time.Time
}

// NoteNoRoom tells the store that a write of about so many bytes has failed for lack of room. No more messages are admitted, and
// Usage asks for the disk alarm until the store has found room, whatever the file system reports.
func (s *Store) NoteNoRoom(bytes int64) {
	d := &s.space
	// If the file system reports enough room although the write has failed, a quota must be the cause.
	if sp, err := s.fs.Space(s.o.Dir); err == nil && int64(sp.Free) >= d.floor+bytes {
		d.quota.refused.Store(true)
	}
	d.left.Store(-d.floor) // refuse messages until the disk is measured again
	if s.o.OnLow != nil {
		s.o.OnLow()
	}
}

// noteIfNoRoom calls NoteNoRoom if err is the file system's refusal of a write. It ignores ErrFull, because the journal's failed write was
// noted when it happened, and that error may be out of date.
func (s *Store) noteIfNoRoom(err error) {
	if vfs.IsDiskFull(err) && !errors.Is(err, backingqueue.ErrFull) {
		s.NoteNoRoom(0)
	}
}

// withinQuota returns how much of the space that the file system reports as free can really be used. The caller holds space.mu.
func (s *Store) withinQuota(reported int64) int64 {
	q := &s.space.quota
	if q.refused.Swap(false) {
		if !q.known {
			q.nextProbe, q.logged = time.Now().Add(probeEvery), false
		}
		q.known, q.bytes = true, s.ownSize()
	}
	if !q.known {
		return reported
	}
	room := max(0, q.bytes-s.ownSize())
	if room >= s.ampleRoom() {
		q.known = false
		return reported
	}
	return min(reported, room)
}

// ampleRoom returns how many bytes must be usable for the store to stop assuming a quota.
func (s *Store) ampleRoom() int64 {
	d := &s.space
	return ampleFloors*d.floor + d.wanted.Load() // wanted is the size of the largest refused message
}

// ownSize returns the total size of the files that the store writes and deletes as messages come and go. The caller holds space.mu.
func (s *Store) ownSize() int64 {
	d := &s.space
	// The workspace, cover, reserve and start files only hold disk space for later use.
	size := d.quota.unlisted.Load() + d.workspace + s.spaceReservation.size.Load() + sizeOf(s.fs, s.dir(reserveFile)) + sizeOf(s.fs, s.dir(startFile))
	if s.j == nil { // the store is being opened
		return size
	}
	size += s.journalSize() - s.unwritten() + s.shelvedBytes()
	for _, p := range s.packs.Files() {
		size += p.Size + p.IndexSize
	}
	for _, q := range s.all() {
		for _, f := range append(q.segs.Files(), q.spill.Files()...) {
			size += f.Size
		}
	}
	return size
}

// probeQuota measures the real free space with a probe file, if an assumed quota is causing a disk alarm and the next probe is due. The
// caller holds Store.work.
func (s *Store) probeQuota() {
	d, q := &s.space, &s.space.quota
	if d.missing.Load() == 0 { // there is no disk alarm
		return
	}
	d.mu.Lock()
	due := q.known && !time.Now().Before(q.nextProbe)
	d.mu.Unlock()
	if !due {
		return
	}
	sp, err := s.fs.Space(s.o.Dir)
	if err != nil {
		return // the next measurement reports it
	}
	began := time.Now()
	most := min(s.ampleRoom(), int64(sp.Free)-d.floor) // the probe must not fill the disk itself, which others may share
	room := s.probe(most)
	d.mu.Lock()
	q.refused.Store(false) // the probe itself may have set it
	q.known, q.bytes = room < most, s.ownSize()+room
	if q.known && !q.logged {
		q.logged = true
		s.log.Warn("the disk refuses writes although it reports free space; check its quota and its inodes", "dir", s.o.Dir)
	}
	q.nextProbe = time.Now().Add(max(probeEvery, probeRest*time.Since(began)))
	d.mu.Unlock()
	_ = s.measure() // Usage reports an error
}

// probe finds out how many bytes can be allocated on the disk, up to most, and frees them again.
func (s *Store) probe(most int64) (room int64) {
	defer func() { _ = vfs.RemoveIfExists(s.fs, s.dir(probeFile)) }() // after a failure, the next probe removes it
	f, err := s.fs.Create(s.dir(probeFile))
	if err != nil {
		return 0
	}
	defer f.Close()
	if writeFiller(f, 0, vfs.BlockSize) != nil {
		return 0
	}
	for room < most && !s.stopping.Load() {
		end := min(room+s.space.floor/4, most)
		err := f.Allocate(end)
		if errors.Is(err, errors.ErrUnsupported) {
			err = writeFiller(f, room, end)
		}
		if err != nil {
			break
		}
		room = end
	}
	return room
}

// writeFiller takes disk space for a part of a file by writing it. The bytes are random, since a file system may compress zeroes.
func writeFiller(f vfs.File, from, to int64) error {
	const step = 1 << 20
	b := make([]byte, min(max(to-from, 0), step))
	for ; from < to; from += step {
		_, _ = rand.Read(b) // never fails
		if _, err := f.WriteAt(b[:min(to-from, step)], from); err != nil {
			return err
		}
	}
	return f.Sync()
}
