package removed

import (
	"cmp"
	"maps"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/clock"
)

const (
	// maxNoteMessages bounds a note, so that a search decodes little more than it returns.
	maxNoteMessages = 4096
	// maxNoteMillis is how far apart the removals in one note may be, and so the precision of a search by time.
	maxNoteMillis = 1000
)

// Queue names a queue that has removed messages. Queues of the same name have different IDs.
type Queue struct {
	ID    backingqueue.ID `msgpack:"q"`
	VHost string          `msgpack:"v"`
	Name  string          `msgpack:"n"`
}

// note lists messages of one queue and epoch that lie in one file, and were removed for one cause at about the same time.
type note struct {
	Queue Queue              `msgpack:"q"`
	Epoch uint64             `msgpack:"e"`
	Cause backingqueue.Cause `msgpack:"c"`
	When  Interval           `msgpack:"t"`
	Where record.Locations   `msgpack:"w"`
	// First and Last are the lowest and the highest position in Where, and Bytes is the total size of the records.
	First uint64 `msgpack:"f"`
	Last  uint64 `msgpack:"l"`
	Bytes int64  `msgpack:"b"`
	// Previous is the preceding note of the same share in the file of notes. A share thus needs to remember only its last note.
	Previous extent `msgpack:"p"`
}

func (n *note) add(l record.Location) {
	if n.Where.Len() == 0 {
		n.First = l.Seq
	}
	n.First, n.Last, n.Bytes = min(n.First, l.Seq), max(n.Last, l.Seq), n.Bytes+int64(l.Size)
	l.Number = l.Seq // Locations predicts that this unused field grows with the position.
	n.Where.Add(l)
}

func (n *note) byOperator() bool { return backingqueue.ByOperator.Has(n.Cause) }

// absorb adds the messages of a later note of the same share, if that loses no information that matters.
func (n *note) absorb(later *note) bool {
	when := n.When.hull(later.When)
	if n.Cause != later.Cause || n.Epoch != later.Epoch || when.Until.Sub(when.From) >= maxNoteMillis ||
		n.Where.Len()+later.Where.Len() > maxNoteMessages {
		return false
	}
	n.When = when
	for l := range later.Where.All {
		n.add(l)
	}
	return true
}

// Recorder takes the notes of one removal. The store calls Add for each message before it frees the message's record, and then Flush.
type Recorder struct {
	shelf   *Shelf
	queue   backingqueue.ID
	removal backingqueue.Removal
	key     record.Key
	note    *note
}

// Record begins the notes of a removal. It returns nil while the Shelf keeps nothing.
func (s *Shelf) Record(queue backingqueue.ID, r backingqueue.Removal) *Recorder {
	if !s.keeps.Load() {
		return nil
	}
	return &Recorder{shelf: s, queue: queue, removal: r}
}

// Add notes a message in the file with the given key. The zero key stands for a file of an early release, which cannot be shelved.
func (r *Recorder) Add(key record.Key, l record.Location) {
	epoch := r.removal.EpochOf(l.Seq)
	if r.note != nil && (key != r.key || epoch != r.note.Epoch || r.note.Where.Len() == maxNoteMessages) {
		r.Flush()
	}
	if r.note == nil {
		of := &r.removal
		r.key = key
		r.note = &note{Queue: Queue{r.queue, of.VHost, of.Name}, Epoch: epoch, Cause: of.Cause, When: Interval{of.At, of.At}}
	}
	r.note.add(l)
}

// Flush hands the notes so far to the Shelf. It does not wait for the disk.
func (r *Recorder) Flush() {
	if r.note != nil {
		r.shelf.addNote(r.key, r.note)
		r.note = nil
	}
}

func (s *Shelf) addNote(key record.Key, n *note) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.fileOf(key)
	f.lost = f.lost || key == record.Key{}
	sh := f.count(n)
	s.ahead.request(key, n)
	if sh.open == nil || !sh.open.absorb(n) {
		f.pending = append(f.pending, n)
		if !n.byOperator() { // the committer reads an operator's notes, so they must not change
			sh.open = n
		}
	}
}

// writeNotes appends the pending notes to their files. The caller holds s.work.
func (s *Shelf) writeNotes() error {
	s.mu.Lock()
	due := map[*file]int{}
	for _, f := range s.files {
		if len(f.pending) == 0 {
			continue
		}
		if f.lost { // The notes will never be written, so their gap must be in STATE before the log ahead is cleared.
			s.giveUpShares(f, everyShare)
			f.pending = nil
			continue
		}
		due[f] = len(f.pending)
		for _, n := range f.pending {
			if sh := f.shares[n.share()]; sh != nil {
				sh.open = nil
			}
		}
	}
	s.mu.Unlock()
	if len(due) == 0 {
		return nil
	}
	// A crash must not undo a removal whose note has been written. The messages can also be read only once they are on disk.
	if err := s.o.FlushJournal(); err != nil {
		return err
	}
	for _, f := range slices.SortedFunc(maps.Keys(due), compareKeys) {
		if err := s.load(f); err != nil {
			return err
		}
		s.mu.Lock()
		notes := f.pending[:due[f]]
		s.mu.Unlock()
		if err := s.appendNotes(f, notes); err != nil {
			return err
		}
		s.mu.Lock()
		f.pending = slices.Clone(f.pending[len(notes):])
		s.mu.Unlock()
	}
	return nil
}

// appendNotes writes notes that the file's shares already count. The caller holds s.work, which also guards the shares' chains.
func (s *Shelf) appendNotes(f *file, notes []*note) error {
	var batch []byte
	last := map[*share]extent{}
	for _, pending := range notes {
		s.mu.Lock()
		sh := f.shares[pending.share()]
		s.mu.Unlock()
		if sh == nil { // the messages are no longer wanted
			continue
		}
		n := *pending
		n.Previous = cmp.Or(last[sh], sh.lastNote)
		batch, last[sh] = f.notes.encode(batch, &n)
	}
	if err := f.notes.write(batch); err != nil {
		return err
	}
	for sh, at := range last {
		sh.lastNote = at
	}
	return nil
}

// readNotes returns the wanted notes of a share, oldest first. The caller holds s.work.
func (s *Shelf) readNotes(f *file, sh *share) (notes []*note, _ error) {
	if sh.lastNote == (extent{}) {
		return nil, nil
	}
	in, err := s.o.FS.Open(f.notes.path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	var b []byte
	for at := sh.lastNote; at != (extent{}); {
		n := new(note)
		b = slices.Grow(b[:0], int(at.Size))[:at.Size]
		if _, err := in.ReadAt(b, at.Off); err != nil {
			return nil, err
		}
		if err := decodeRecord(b, at, n); err != nil {
			return nil, err
		}
		if n.When.Until >= s.oldest && !s.isForgotten(n) {
			notes = append(notes, n)
		}
		at = n.Previous
	}
	slices.Reverse(notes)
	return notes, nil
}

// Forget is an operator's order to erase the messages that some queues have removed up to a time.
type Forget struct {
	// Number grows with each order.
	Number uint64 `msgpack:"i"`
	// Queue selects one queue by its ID alone, all queues of a name in a virtual host, or without a name all queues of the virtual host.
	Queue Queue      `msgpack:"q"`
	Until clock.Even `msgpack:"t"`
}

// Forgotten has the latest Forget.Until for each Forget.Queue.
type Forgotten map[Queue]clock.Even

// Until returns the time up to which the removals of a queue are forgotten.
func (f Forgotten) Until(q Queue) clock.Even {
	return max(f[Queue{ID: q.ID}], f[Queue{VHost: q.VHost, Name: q.Name}], f[Queue{VHost: q.VHost}])
}

// forgottenUntil is Forgotten.Until for the orders that the Shelf knows. The caller holds s.work.
func (s *Shelf) forgottenUntil(q Queue) clock.Even { return s.forgotten.Until(q) }

func (s *Shelf) isForgotten(n *note) bool { return n.When.From <= s.forgottenUntil(n.Queue) }
