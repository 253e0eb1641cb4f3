package removed

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/record"
)

// These suffixes follow the key in the names of a file's parts.
const (
	notesSuffix    = ".notes"
	shelvedSuffix  = journal.ShelvedSuffix
	gatheredSuffix = ".gathered"
)

// file is a file with noted messages. Shelf.mu guards its fields, except where they say otherwise.
type file struct {
	key record.Key
	// suffix is empty while the file is live. size is the file's size once it is shelved, and 0 again once it is deleted.
	suffix   string
	size     int64
	shelving bool // Take is renaming the file

	shares  map[shareID]*share
	pending []*note // the notes that are not written yet
	wanted  wanted  // the sum of the shares
	// replayed estimates how many of the messages have been replayed since the start.
	replayed int

	loaded bool // the shares include the notes on disk
	lost   bool // the messages are gone, and the shares have yet to become gaps
	erase  bool // the file may hold forgotten messages, so it must be sieved

	// Shelf.work guards these fields.
	notes       recordLog
	mayBeTorn   bool // the notes have not been read since a crash
	failedReads int
}

// wanted counts wanted messages and their bytes. byOperator is the part of the bytes that operators have purged or deleted.
type wanted struct {
	messages          int
	bytes, byOperator int64
	when              Interval
	first             Position
}

func (w *wanted) add(more wanted) {
	if w.messages == 0 {
		w.when = more.when
	}
	if w.messages == 0 || more.first.Compare(w.first) < 0 {
		w.first = more.first
	}
	w.messages, w.bytes, w.byOperator = w.messages+more.messages, w.bytes+more.bytes, w.byOperator+more.byOperator
	w.when = w.when.hull(more.when)
}

// shareID identifies a share within its file. Operators' removals have a share of their own, because the bound in bytes spares them.
type shareID struct {
	queue      backingqueue.ID
	byOperator bool
}

func (n *note) share() shareID { return shareID{n.Queue.ID, n.byOperator()} }

type share struct {
	wanted
	queue    Queue
	causes   backingqueue.Causes
	last     Position
	open     *note  // the pending note that later removals may extend
	lastNote extent // guarded by Shelf.work
}

// count adds a note to its share, and returns the share.
func (f *file) count(n *note) *share {
	first, last := Position{n.Epoch, n.First}, Position{n.Epoch, n.Last}
	sh := f.shares[n.share()]
	if sh == nil {
		sh = &share{queue: n.Queue}
		f.shares[n.share()] = sh
	}
	if last.Compare(sh.last) > 0 {
		sh.last = last
	}
	more := wanted{messages: n.Where.Len(), bytes: n.Bytes, when: n.When, first: first}
	if n.byOperator() {
		more.byOperator = n.Bytes
	}
	sh.causes |= backingqueue.CausesOf(n.Cause)
	sh.add(more)
	f.wanted.add(more)
	return sh
}

func everyShare(shareID, *share) bool { return true }

// dropShares takes the chosen shares out of a file.
func (f *file) dropShares(chosen func(shareID, *share) bool) {
	maps.DeleteFunc(f.shares, chosen)
	f.wanted = wanted{}
	for _, sh := range f.shares {
		f.wanted.add(sh.wanted)
	}
}

func (f *file) isShelved() bool { return f.suffix != "" }

func compareKeys(a, b *file) int { return bytes.Compare(a.key[:], b.key[:]) }

// rank says how much a file is worth keeping: least if its messages have been replayed, and most if an operator has removed some.
func (f *file) rank() int64 {
	if f.loaded && f.replayed >= f.wanted.messages {
		return -1
	}
	return min(f.wanted.byOperator, 1)
}

// compareForGivingUp orders files by their rank, and then the oldest first. A replay that needs more space than is free thus takes it from
// the files that it has passed.
func compareForGivingUp(a, b *file) int {
	return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.wanted.when.Until, b.wanted.when.Until),
		a.wanted.first.Compare(b.wanted.first), compareKeys(a, b))
}

func (s *Shelf) pathOf(key record.Key, suffix string) string {
	dir := s.o.Dir
	if suffix == shelvedSuffix {
		dir = s.o.StoreDir
	}
	return path.Join(dir, hex.EncodeToString(key[:])+suffix)
}

// fileOf returns the file with a key, which it adds if necessary. The caller holds s.mu.
func (s *Shelf) fileOf(key record.Key) *file {
	f := s.files[key]
	if f == nil {
		f = &file{key: key, shares: map[shareID]*share{}, loaded: true, erase: s.toErase[key]}
		f.notes = recordLog{fs: s.o.FS, path: s.pathOf(key, notesSuffix)}
		s.files[key] = f
	}
	return f
}

// filesWhere returns the chosen files in the order of compareForGivingUp. The caller holds s.mu.
func (s *Shelf) filesWhere(chosen func(*file) bool) (files []*file) {
	for _, f := range s.files {
		if chosen(f) {
			files = append(files, f)
		}
	}
	slices.SortFunc(files, compareForGivingUp)
	return files
}

// resize records the size of a shelved file. The caller holds s.mu.
func (s *Shelf) resize(f *file, size int64) {
	s.shelved.Add(size - f.size)
	f.size = size
}

// list finds the files in a directory at a start. Their notes are read later, so that they do not delay the start.
func (s *Shelf) list(dir string) {
	names, err := s.o.FS.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.o.Log.Warn("cannot list the removed messages", "dir", dir, "error", err)
	}
	for _, name := range names {
		if dir == s.o.Dir && path.Ext(name) == ".dropped" { // a crash has interrupted Options.Discard
			_ = s.o.FS.Remove(path.Join(dir, name))
		}
		base, suffix, _ := strings.Cut(name, ".")
		key, err := hex.DecodeString(base)
		suffix = "." + suffix
		if err != nil || len(key) != len(record.Key{}) || !slices.Contains([]string{notesSuffix, shelvedSuffix, gatheredSuffix}, suffix) {
			continue
		}
		f := s.fileOf(record.Key(key))
		if suffix == notesSuffix {
			f.loaded = false
		} else if content, err := s.o.FS.Open(s.pathOf(f.key, suffix)); err == nil {
			size, _ := content.Size()
			f.suffix = suffix
			s.resize(f, size)
			_ = content.Close() // nothing was written
		}
	}
}

// mostFailedReads is how often the notes of a file are read in vain before they count as damaged.
const mostFailedReads = 10

// load counts the wanted notes of a file anew, unless the file is loaded. The caller holds s.work.
func (s *Shelf) load(f *file) error {
	s.mu.Lock()
	loaded := f.loaded
	s.mu.Unlock()
	if loaded {
		return nil
	}
	counted := &file{shares: map[shareID]*share{}}
	count := func(n *note, at extent) {
		if s.isForgotten(n) {
			counted.erase = true
		} else if n.When.Until >= s.oldest {
			sh := counted.count(n)
			sh.lastNote = cmp.Or(at, sh.lastNote)
		}
	}
	intact, err := readLog(&f.notes, count)
	if err != nil {
		if f.failedReads++; f.failedReads < mostFailedReads {
			return err
		}
		f.notes.size = 0
	}
	if !intact {
		_ = f.notes.write(nil) // cuts the log; after a failure, the next start meets the damage again
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !intact && (err != nil || !f.mayBeTorn) { // the log ahead accounts for a write that a crash has torn
		s.o.Log.Warn("some notes of removed messages are damaged", "file", f.notes.path)
		s.addNodeGap(Gap{Interval{counted.wanted.when.Until, s.state.Alive}, backingqueue.AnyCause, Damaged})
	}
	f.mayBeTorn, f.failedReads = false, 0
	for _, n := range f.pending {
		count(n, extent{})
	}
	f.shares, f.wanted, f.erase, f.loaded = counted.shares, counted.wanted, f.erase || counted.erase, true
	return nil
}

// Wants reports whether the file with a key has notes, so that the store should offer it to Take.
func (s *Shelf) Wants(key record.Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.files[key] != nil
}

// Take is offered a file in Options.StoreDir that the store would delete, and reports whether it has shelved the file. hasRoom is false if
// the disk needs the space. Until the caller syncs that directory, a crash may undo the renaming, and the store then offers the file again.
func (s *Shelf) Take(name string, key record.Key, size int64, hasRoom bool) (taken bool) {
	s.mu.Lock()
	f := s.files[key]
	if f == nil {
		s.mu.Unlock()
		return false
	}
	f.shelving, taken = true, hasRoom && !f.lost
	s.mu.Unlock()
	taken = taken && s.o.FS.Rename(name, s.pathOf(key, shelvedSuffix)) == nil
	s.mu.Lock()
	defer s.mu.Unlock()
	f.shelving, f.lost = false, f.lost || !taken
	if taken {
		f.suffix = shelvedSuffix
		s.resize(f, size)
	}
	s.wakeUp()
	return taken
}

// Bytes is the size of the shelved files, which GiveUp can free at once.
func (s *Shelf) Bytes() int64 { return s.shelved.Load() }

// GiveUp deletes shelved files until it has freed the given bytes or none is left, and returns how many it has freed. It copies nothing, and
// waits for no other work of the Shelf.
func (s *Shelf) GiveUp(bytes int64) (freed int64) {
	if s.Bytes() == 0 {
		return 0
	}
	var names []string
	s.mu.Lock()
	for _, f := range s.filesWhere(func(f *file) bool { return f.size > 0 }) {
		if freed >= bytes {
			break
		}
		names, freed, f.lost = append(names, s.pathOf(f.key, f.suffix)), freed+f.size, true
		s.resize(f, 0)
	}
	s.mu.Unlock()
	for _, name := range names {
		// Truncating frees the space at once, even on XFS or while the file is being read.
		if content, err := s.o.FS.Open(name); err == nil {
			_ = errors.Join(content.Truncate(0), content.Close())
		}
		_ = s.o.FS.Remove(name) // deleteFile tries again
	}
	s.wakeUp()
	return freed
}

// deleteFile deletes what is left of a file that has been taken out of s.files. The caller holds s.work.
//
// The notes of messages that were given up stand for their gap until STATE has the gap. If STATE cannot be written, as on a full disk, only
// the messages are deleted, and the file is listed as lost, so that deleteLost tries again.
func (s *Shelf) deleteFile(f *file, hurry bool) error {
	err := s.saveIfChanged()
	if err == nil {
		err = vfs.RemoveIfExists(s.o.FS, f.notes.path)
	} else {
		s.listAsLost(f)
	}
	if !f.isShelved() {
		return err
	}
	s.mu.Lock()
	size := f.size
	s.resize(f, 0)
	s.mu.Unlock()
	// Notes without their messages would become a gap after a crash, so the notes go first.
	return errors.Join(err, s.o.FS.SyncDir(s.o.Dir), s.o.Discard(s.pathOf(f.key, f.suffix), size, hurry))
}

// listAsLost puts a file back into s.files, unless a new note has listed its key again. The caller holds s.work.
func (s *Shelf) listAsLost(f *file) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.files[f.key] == nil {
		s.files[f.key], f.lost, f.pending = f, true, nil
		f.dropShares(everyShare)
	}
}
