package store

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"
	"sort"
	"strings"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/segment"
)

// A set's directory holds segments and two small files: the NOTE says which queue the messages come from and how many there are, and the
// PROGRESS says how far they have been published again.

// QuarantineReader is an open set: a directory of quarantined messages that is being read, so that they can be published again. While it is open,
// nobody else can read it and it does not expire. It is not safe for concurrent use. It takes 40 bytes of memory for each message of the
// set.
type QuarantineReader struct {
	Set QuarantineSet
	// Damage describes the parts of the set that cannot be read, one line for each. The rest is readable.
	Damage []string

	s      *Store
	places []asidePlace // where the messages are in the segments, in order
	freed  int          // how many of places FreePublished has deleted
	// firstFile is the segment before which FreePublished has deleted all.
	firstFile uint32
	// freeAfter is the position up to which the set must be published before FreePublished can delete a further segment.
	freeAfter uint64
	file      vfs.File      // the segment that was read last, or nil
	frames    record.Frames // of file
	opened    uint32        // the number of that segment
}

// OpenQuarantineSet opens a set by its name. It returns backingqueue.ErrNotFound if there is no such set, and backingqueue.ErrOpen if the set is
// already open or not complete yet.
func (s *Store) OpenQuarantineSet(name string) (*QuarantineReader, error) {
	return s.openSet(name, nil)
}

// ReopenQuarantineSet is OpenQuarantineSet for the set of a reader that has been closed. It does not read the set's segments again, unless
// somebody else has deleted some of them meanwhile, or the reader is from before a failure of the disk.
func (s *Store) ReopenQuarantineSet(earlier *QuarantineReader) (*QuarantineReader, error) {
	return s.openSet(earlier.Set.Name, earlier)
}

// openSet claims and opens a set. earlier is a closed reader of that set, or nil.
func (s *Store) openSet(name string, earlier *QuarantineReader) (*QuarantineReader, error) {
	if _, growing := s.growingSets.Load(name); growing {
		return nil, fmt.Errorf("open set-aside messages %s: they are still being moved into quarantine, so try again later: %w", name, backingqueue.ErrOpen)
	}
	if !s.claimSet(name) {
		return nil, fmt.Errorf("open set-aside messages %s: %w", name, backingqueue.ErrOpen)
	}
	a, err := s.openAside(name, earlier)
	if err != nil {
		s.releaseSet(name)
		return nil, fmt.Errorf("open set-aside messages %s: %w", name, err)
	}
	return a, nil
}

// claimSet claims a set until releaseSet. It reports false if somebody else has it.
func (s *Store) claimSet(name string) bool {
	s.asideMu.Lock()
	defer s.asideMu.Unlock()
	if s.asideUsed[name] {
		return false
	}
	if s.asideUsed == nil {
		s.asideUsed = map[string]bool{}
	}
	s.asideUsed[name] = true
	return true
}

// releaseSet releases a set that claimSet has claimed.
func (s *Store) releaseSet(name string) {
	s.asideMu.Lock()
	defer s.asideMu.Unlock()
	delete(s.asideUsed, name)
}

// openAside reads the description of a set, finds its messages, and lists what is damaged or missing. The caller has claimed the set with
// claimSet.
func (s *Store) openAside(name string, earlier *QuarantineReader) (*QuarantineReader, error) {
	set, ok, err := s.asideSet(name)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && !ok) {
		return nil, backingqueue.ErrNotFound
	} else if err != nil {
		return nil, err
	}
	if set.ignored != nil {
		s.log.Warn("ignoring a damaged file that describes set-aside messages; some of them may be published twice", "error", set.ignored)
	}
	a := &QuarantineReader{Set: set, s: s}
	if earlier != nil && earlier.s == s && set.Messages == earlier.Set.Messages-earlier.freed {
		a.places, a.Damage = earlier.places, earlier.Damage
		if earlier.freed > 0 {
			a.places = slices.DeleteFunc(slices.Clone(a.places), func(p asidePlace) bool { return p.file < earlier.firstFile })
		}
		return a, nil
	}
	if a.places, a.Damage, err = s.scanAside(set.Path); errors.Is(err, fs.ErrNotExist) {
		return nil, backingqueue.ErrNotFound
	}
	if missing := set.Messages - len(a.places); missing > 0 && len(a.Damage) == 0 { // a file is gone, or was cut between two records
		a.Damage = []string{fmt.Sprintf("%d of the set's %d messages are not in its files", missing, set.Messages)}
	}
	return a, err
}

// unpublished returns the places of the messages that Mark has not recorded as published, in order.
func (a *QuarantineReader) unpublished() []asidePlace {
	if a.Set.Published == 0 {
		return a.places
	}
	return a.places[sort.Search(len(a.places), func(i int) bool { return a.places[i].seq > a.Set.last }):]
}

// Restart forgets which messages were published again, so that Messages begins with the first. The next Mark makes that durable.
func (a *QuarantineReader) Restart() { a.Set.last, a.Set.Published = 0, 0 }

// Messages yields the messages that Mark has not recorded as published, in order. It ends after the first error.
func (a *QuarantineReader) Messages() iter.Seq2[backingqueue.Entry, error] {
	return func(yield func(backingqueue.Entry, error) bool) {
		for _, place := range a.unpublished() {
			e, err := a.read(place)
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}

func (a *QuarantineReader) segmentPath(file uint32) string {
	return fmt.Sprintf("%s/%010d.segment", a.Set.Path, file&^segment.IDBit)
}

// read reads and checks the message at a place. It keeps the segment open for the next call.
func (a *QuarantineReader) read(p asidePlace) (backingqueue.Entry, error) {
	path := a.segmentPath(p.file)
	if a.file == nil || a.opened != p.file {
		if err := a.closeFile(); err != nil {
			return backingqueue.Entry{}, err
		}
		f, err := a.s.fs.Open(path)
		if err != nil {
			return backingqueue.Entry{}, fmt.Errorf("read set-aside messages: %w", err)
		}
		header := make([]byte, record.MaxHeader)
		n, err := f.ReadAt(header, 0)
		if n < len(header) {
			return backingqueue.Entry{}, errors.Join(fmt.Errorf("read set-aside messages, %s: %w", path, err), f.Close())
		}
		if a.frames, err = record.ReadHeader(header, uint64(p.file)); err != nil {
			return backingqueue.Entry{}, errors.Join(fmt.Errorf("read set-aside messages, %s: %w", path, err), f.Close())
		}
		a.file, a.opened = f, p.file
	}
	b := make([]byte, p.size)
	if _, err := a.file.ReadAt(b, p.off); err != nil {
		return backingqueue.Entry{}, fmt.Errorf("read set-aside messages, %s at %d: %w", path, p.off, err)
	}
	payload, err := a.frames.Payload(b, p.off)
	if err != nil {
		return backingqueue.Entry{}, fmt.Errorf("read set-aside messages, %s at %d: %w", path, p.off, err)
	}
	rec, err := record.Decode(payload)
	if err != nil {
		return backingqueue.Entry{}, fmt.Errorf("read set-aside messages, %s at %d: %w", path, p.off, err)
	}
	return rec.Entry, nil
}

// Mark records that n more messages, up to position last, have been published again. It returns when that is durable.
func (a *QuarantineReader) Mark(last uint64, n int) error {
	a.Set.last, a.Set.Published = last, a.Set.Published+n
	// The stored count leaves out the messages that FreePublished has deleted, because the set on disk no longer has them.
	b, err := json.Marshal(asideProgress{asideVersion, a.Set.last, a.Set.Published - a.freed, a.Set.Target, a.Set.LossEpoch})
	if err != nil {
		return fmt.Errorf("record the salvage progress: %w", err)
	}
	to := a.Set.Path + "/" + progressFile
	if err = a.s.fs.Remove(to + ".new"); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err == nil {
		err = vfs.WriteFile(a.s.fs, to+".new", b)
	}
	if err == nil {
		err = errors.Join(a.s.fs.Rename(to+".new", to), a.s.fs.SyncDir(a.Set.Path))
	}
	if err != nil {
		return fmt.Errorf("record the salvage progress of %s: %w", a.Set.Path, err)
	}
	return nil
}

// FreePublished deletes the set's first segments if all their messages are published, and if the disk is near its alarm or the set is
// owed to its queue. The messages then do not need room both in the set and in their new queue. Later segments stay, since they may record
// removals from earlier ones.
//
// On disk, the set becomes a smaller one, while Set goes on counting the deleted messages. The NOTE changes before the segments go, and
// the PROGRESS afterwards, so that a crash makes no message seem missing or unpublished.
func (a *QuarantineReader) FreePublished() error {
	rest := a.unpublished()
	wanted := a.s.space.nearAlarm.Load() || a.Set.GiveBack != nil
	if !wanted || len(a.Damage) > 0 || len(rest) == 0 || a.Set.last < a.freeAfter {
		return nil
	}
	firstNeeded := slices.MinFunc(rest, func(p, q asidePlace) int { return cmp.Compare(p.file, q.file) }).file
	var left asideCount
	var freeAfter uint64
	for _, p := range a.places {
		if p.file == firstNeeded {
			freeAfter = p.seq
		}
		if p.file >= firstNeeded {
			left.messages, left.bytes = left.messages+1, left.bytes+p.body
		}
	}
	freed := len(a.places) - left.messages
	if freed == a.freed {
		a.freeAfter = freeAfter
		return nil
	}
	err := a.closeFile()
	if err == nil && a.Set.HasNote {
		err = writeNote(a.s.fs, a.Set.Path, a.Set.Queue, a.Set.Label, left.messages, left.bytes)
	}
	if err == nil {
		err = a.removeSegmentsBefore(firstNeeded)
	}
	if err != nil {
		return fmt.Errorf("delete the published part of %s: %w", a.Set.Path, err)
	}
	a.freed, a.firstFile, a.freeAfter = freed, firstNeeded, freeAfter
	return a.Mark(a.Set.last, 0)
}

// removeSegmentsBefore durably deletes the segments with lower numbers than file, the oldest first.
func (a *QuarantineReader) removeSegmentsBefore(file uint32) error {
	names, err := a.s.fs.ReadDir(a.Set.Path)
	slices.Sort(names)
	for _, name := range names {
		if path := a.Set.Path + "/" + name; err == nil && strings.HasSuffix(name, ".segment") && path < a.segmentPath(file) {
			err = cmp.Or(a.s.fs.Remove(path), a.s.fs.SyncDir(a.Set.Path))
		}
	}
	return err
}

// Remove deletes the set. The caller must still call Close.
func (a *QuarantineReader) Remove() error {
	err := a.closeFile()
	if err == nil {
		err = a.s.fs.RemoveAll(a.Set.Path)
	}
	if err == nil {
		err = a.s.fs.SyncDir(a.s.dir("aside"))
	}
	if err != nil {
		return fmt.Errorf("remove set-aside messages %s: %w", a.Set.Name, err)
	}
	a.s.space.overdraft.Store(0)
	return nil
}

func (a *QuarantineReader) closeFile() error {
	f := a.file
	a.file = nil
	if f == nil {
		return nil
	}
	return f.Close()
}

// Close releases the set, so that others can open it.
func (a *QuarantineReader) Close() error {
	a.s.releaseSet(a.Set.Name)
	return a.closeFile()
}
