package removed

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/clock"
)

const (
	// readWindow is the most that one read fetches for several messages, and readGap the most unwanted bytes that it bridges between two.
	readWindow = 1 << 20
	readGap    = 32 << 10
)

// Position identifies a message within its queue, on every node.
type Position struct {
	Epoch uint64 `msgpack:"e"`
	Seq   uint64 `msgpack:"s"`
}

// Compare orders positions as the queue has assigned them.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Epoch, other.Epoch), cmp.Compare(p.Seq, other.Seq))
}

// Filter selects removed messages of one queue. Times are precise to a second, and exact for operators' removals.
type Filter struct {
	Queue  backingqueue.ID     `msgpack:"q"`
	Causes backingqueue.Causes `msgpack:"c"`
	When   Interval            `msgpack:"t"`
}

// Message is a removed message without its content.
type Message struct {
	Position
	Cause     backingqueue.Cause
	RemovedAt clock.Even
	BodySize  uint32

	queue backingqueue.ID
	file  *file
	at    extent
}

// RecordSize is how many bytes a Read of the message fetches.
func (m *Message) RecordSize() int64 { return m.at.Size }

// messages appends the messages of a note in a file.
func (n *note) messages(f *file, all []Message) []Message {
	all = slices.Grow(all, n.Where.Len())
	for l := range n.Where.All {
		all = append(all, Message{Position{n.Epoch, l.Seq}, n.Cause, n.When.Until, l.Body, n.Queue.ID, f, extent{int64(l.Off), int64(l.Size)}})
	}
	return all
}

// View is exclusive access to a Shelf for one step of a search. No file is sieved meanwhile, so the step should be short.
type View struct {
	shelf *Shelf
	in    reader
	names record.NameCache
}

// View calls use with a View that includes all removals so far, and obeys all orders to forget. It waits for the disk.
func (s *Shelf) View(use func(*View) error) error {
	if !s.started.Load() {
		return ErrNotStarted
	}
	s.work.Lock()
	defer s.work.Unlock()
	s.refresh()
	s.mu.Lock()
	unloaded := s.filesWhere(func(f *file) bool { return !f.loaded })
	s.mu.Unlock()
	err := errors.Join(s.makeDir(), s.replayed.load())
	for _, f := range unloaded {
		err = errors.Join(err, s.load(f))
	}
	if err := errors.Join(err, s.writeNotes()); err != nil {
		return fmt.Errorf("use the notes of removed messages: %w", err)
	}
	_ = s.deleteLost() // the gaps are recorded in any case, and the tending logs a failure of the disk
	v := &View{shelf: s, in: reader{shelf: s}}
	defer v.in.close()
	return use(v)
}

// Queues returns the queues of a virtual host of which the node has removed messages or has given some up, by ascending ID. A name
// selects the queues of that name.
func (v *View) Queues(vhost, name string) []Queue {
	s, found := v.shelf, map[backingqueue.ID]Queue{}
	add := func(q Queue, until clock.Even) {
		if q.VHost == vhost && (name == "" || q.Name == name) && until >= s.oldest && until > s.forgottenUntil(q) {
			found[q.ID] = q
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.files {
		for _, sh := range f.shares {
			add(sh.queue, sh.when.Until)
		}
	}
	for _, g := range s.gaps {
		add(g.Queue, g.Gap.When.Until)
	}
	return slices.SortedFunc(maps.Values(found), func(a, b Queue) int { return cmp.Compare(a.ID, b.ID) })
}

// Estimate returns an upper bound of the selected messages in the queues of a virtual host, and the time of the newest removal for any
// cause. A name selects the queues of that name. It reads no notes.
func (v *View) Estimate(vhost, name string, causes backingqueue.Causes, when Interval) (messages int, newest clock.Even) {
	s := v.shelf
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.files {
		for _, sh := range f.shares {
			if sh.queue.VHost != vhost || name != "" && sh.queue.Name != name {
				continue
			}
			newest = max(newest, sh.when.Until)
			if sh.causes&causes != 0 && sh.when.Overlaps(when) {
				messages += sh.messages
			}
		}
	}
	return messages, newest
}

// List returns the first selected messages behind a position, in their order. Fewer than limit means that there are no more. It reads only
// the notes that may contribute.
func (v *View) List(of Filter, after Position, limit int) ([]Message, error) {
	type source struct {
		file  *file
		share *share
		first Position
	}
	s := v.shelf
	var sources []source
	s.mu.Lock()
	for _, f := range s.files {
		for _, byOperator := range []bool{false, true} {
			sh := f.shares[shareID{of.Queue, byOperator}]
			if sh != nil && sh.causes&of.Causes != 0 && sh.when.Overlaps(of.When) && sh.last.Compare(after) > 0 {
				sources = append(sources, source{f, sh, sh.first})
			}
		}
	}
	s.mu.Unlock()
	slices.SortFunc(sources, func(a, b source) int { return cmp.Or(a.first.Compare(b.first), compareKeys(a.file, b.file)) })
	p := page{after: after, limit: limit}
	for _, from := range sources {
		if p.endsBefore(from.first) {
			break
		}
		notes, err := s.readNotes(from.file, from.share)
		if err != nil {
			s.mu.Lock()
			from.file.loaded = false // loading records the damage as a gap
			s.mu.Unlock()
			return nil, fmt.Errorf("read %s: %w", from.file.notes.path, err)
		}
		slices.SortStableFunc(notes, func(a, b *note) int { return Position{a.Epoch, a.First}.Compare(Position{b.Epoch, b.First}) })
		for _, n := range notes {
			if of.Causes.Has(n.Cause) && n.When.Overlaps(of.When) {
				p.add(from.file, n)
			}
		}
	}
	p.trim()
	return p.messages, nil
}

// page collects the first messages behind a position from notes in any order.
type page struct {
	after    Position
	limit    int
	messages []Message
	full     bool // the first limit messages are sorted, and no message behind them matters
}

func (p *page) endsBefore(at Position) bool {
	return p.full && at.Compare(p.messages[p.limit-1].Position) > 0
}

func (p *page) add(f *file, n *note) {
	if (Position{n.Epoch, n.Last}).Compare(p.after) <= 0 || p.endsBefore(Position{n.Epoch, n.First}) {
		return
	}
	p.messages = n.messages(f, p.messages)
	if len(p.messages) >= 2*p.limit || !p.full && len(p.messages) >= p.limit+maxNoteMessages {
		p.trim()
	}
}

// trim sorts the messages, and keeps the first. A message has several notes after a crash, or if it was removed again after a failover had
// undone its removal. The latest counts.
func (p *page) trim() {
	all := slices.DeleteFunc(p.messages, func(m Message) bool { return m.Compare(p.after) <= 0 })
	slices.SortFunc(all, func(a, b Message) int { return cmp.Or(a.Compare(b.Position), cmp.Compare(b.RemovedAt, a.RemovedAt)) })
	all = slices.CompactFunc(all, func(a, b Message) bool { return a.Position == b.Position })
	p.messages, p.full = all[:min(len(all), p.limit)], len(all) >= p.limit
}

// Read returns the content of the first of some messages that this View has listed. The others say what is worth reading ahead. The entry is
// valid until the next Read. An error means that this node has lost the message.
func (v *View) Read(next []Message) (e backingqueue.Entry, _ error) {
	m := &next[0]
	b, err := v.in.read(next, m.at.Size)
	if err == nil {
		b, err = record.KeyedFrames(0, m.file.key).Payload(b, m.at.Off)
	}
	if err != nil {
		return e, fmt.Errorf("read a removed message: %w", err)
	}
	// After a crash, the journal may have put another message at a noted offset.
	if queue, err := record.DecodeEntry(b, &v.names, &e); err != nil || queue != m.queue || e.Seq != m.Seq {
		return backingqueue.Entry{}, fmt.Errorf("read a removed message: %w", backingqueue.ErrDamaged)
	}
	return e, nil
}

// reader reads messages from live and shelved files. It keeps one file open, and a window of that file in memory.
type reader struct {
	shelf   *Shelf
	file    *file
	content io.ReaderAt
	off     int64
	window  []byte
}

// read returns the first size bytes of the first message's record, and reads the following messages ahead as far as they lie close by.
func (r *reader) read(next []Message, size int64) ([]byte, error) {
	m := &next[0]
	if r.file == m.file && m.at.Off >= r.off && m.at.Off+size <= r.off+int64(len(r.window)) {
		return r.window[m.at.Off-r.off:][:size], nil
	}
	end := m.at.Off + size
	for _, later := range next[1:] {
		if later.file != m.file || later.at.Off < end || later.at.Off > end+readGap || later.at.end() > m.at.Off+readWindow {
			break
		}
		end = later.at.end()
	}
	window := slices.Grow(r.window[:0], int(end-m.at.Off))[:end-m.at.Off]
	r.off, r.window = m.at.Off, window[:0]
	var err error
	for range 3 { // a journal file may become a pack meanwhile, and a pack may be shelved
		if r.file != m.file || r.content == nil {
			err = r.open(m.file)
		}
		if r.content == nil {
			continue
		}
		var n int
		if n, err = r.content.ReadAt(window, r.off); int64(n) >= size {
			r.window = window[:n]
			return window[:size], nil
		}
		r.close()
	}
	return nil, cmp.Or(err, io.ErrUnexpectedEOF)
}

func (r *reader) open(f *file) error {
	r.close()
	s := r.shelf
	s.mu.Lock()
	suffix := f.suffix
	s.mu.Unlock()
	r.file = f
	content, err := s.o.FS.Open(s.pathOf(f.key, cmp.Or(suffix, shelvedSuffix))) // Take may just have renamed the file
	if errors.Is(err, fs.ErrNotExist) && suffix == "" {
		r.content = s.o.OpenLive(f.key)
	} else if err == nil {
		r.content = content
	}
	return err
}

func (r *reader) close() {
	if content, opened := r.content.(io.Closer); opened {
		_ = content.Close() // nothing was written
	}
	r.content = nil
}
