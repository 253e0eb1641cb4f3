package segment

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

func rec(seq uint64) []byte {
	e := backingqueue.Entry{Seq: seq, Message: message.Message{Persistent: true, Body: make([]byte, 100)}}
	return append(record.AppendEntry(record.Head(nil, record.TypeAppend, 1, 0), &e), e.Message.Body...)
}

func fill(t *testing.T, s *Set, first, last uint64) {
	t.Helper()
	for seq := first; seq <= last; seq++ {
		id, off, size, err := s.Append(rec(seq), nil, seq)
		if err != nil {
			t.Fatal(err)
		}
		s.AddLive(id, 1)
		if seq%5 == 0 {
			if err := s.Commit(); err != nil {
				t.Fatal(err)
			}
			b := make([]byte, size)
			_, frames, err := s.ReadAt(id, b, int64(off))
			if err != nil {
				t.Fatal(err)
			}
			if p, err := frames.Payload(b, int64(off)); err != nil || string(p) != string(rec(seq)) {
				t.Fatalf("read %d: %v", seq, err)
			}
		}
	}
}

// found is what Load finds.
type found struct {
	seqs    []uint64
	damages []uint32
	foreign []string
}

func (f *found) Record(_ uint32, _ int64, _ int, p []byte) error {
	r, err := record.Decode(p)
	if r.Type == record.TypeAppend {
		f.seqs = append(f.seqs, r.Entry.Seq)
	}
	return err
}

func (f *found) Damaged(id uint32, _ string) { f.damages = append(f.damages, id) }

func (f *found) Foreign(path string) error {
	f.foreign = append(f.foreign, path)
	return nil
}

func load(t *testing.T, o Options, st record.State) (*Set, *found) {
	t.Helper()
	s, f := New(o), &found{}
	if err := s.Load(st, true, f); err != nil {
		t.Fatal(err)
	}
	return s, f
}

// TestLoad: a Set is found again, goes on in its last file, and knows what the journal said from what it did not.
func TestLoad(t *testing.T) {
	o := Options{FS: memfs.New(), Queue: 1, Dir: "q", MaxSize: 1000}
	s := New(o)
	fill(t, s, 1, 20)
	st := record.State{}
	st.NextSegment, st.Segments = s.State()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s, f := load(t, o, st)
	if len(f.seqs) != 20 || len(f.damages) > 0 || len(s.Files()) != len(st.Segments) || !s.Files()[len(st.Segments)-1].Active {
		t.Fatalf("%+v %+v", f, s.Files())
	}
	fill(t, s, 21, 40)
	first := s.Files()[0]
	if s.RemoveLive(first.ID, first.Entries) {
		t.Errorf("what Load found is not held: %+v", first)
	}
	if got := fmt.Sprint(s.Spans()[:1]); got != fmt.Sprintf("[{1 %d}]", first.Entries) {
		t.Errorf("span of the first file: %s", got)
	}
	if err := s.Detach(first.ID)(true); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s, f = load(t, o, st)
	if len(f.seqs) != 40-first.Entries || len(f.damages) != 1 || f.damages[0] != first.ID {
		t.Fatalf("%+v", f)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	known := record.State{NextSegment: st.NextSegment}
	_, f = load(t, o, known)
	if len(f.damages) > 0 || len(f.seqs) == 0 || f.seqs[0] <= 20 {
		t.Fatalf("files that the journal no longer knows: %+v", f)
	}
}

// TestLoadDamage: whatever happens to a file, it is noticed, and what is whole is found.
func TestLoadDamage(t *testing.T) {
	for name, harm := range map[string]func(fsys *memfs.FS, path string) error{
		"flipped bit":    func(fsys *memfs.FS, path string) error { return fsys.FlipBit(path, 300, 3) },
		"flipped header": func(fsys *memfs.FS, path string) error { return fsys.FlipBit(path, 30, 3) },
		"missing":        func(fsys *memfs.FS, path string) error { return fsys.Remove(path) },
		"cut short":      func(fsys *memfs.FS, path string) error { return truncate(fsys, path, 500) },
		"empty":          func(fsys *memfs.FS, path string) error { return truncate(fsys, path, 0) },
		"of another queue": func(fsys *memfs.FS, path string) error {
			return errors.Join(fsys.Remove(path), fsys.Rename("other/0000000002.segment", path))
		},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := memfs.New()
			o := Options{FS: fsys, Queue: 1, Dir: "q", MaxSize: 1000}
			s, other := New(o), New(Options{FS: fsys, Queue: 2, Dir: "other", MaxSize: 1000})
			fill(t, s, 1, 20)
			fill(t, other, 1, 20)
			entries := s.Files()[1].Entries
			st := record.State{}
			st.NextSegment, st.Segments = s.State()
			if err := errors.Join(s.Close(), other.Close(), harm(fsys, "q/0000000002.segment")); err != nil {
				t.Fatal(err)
			}
			s, f := load(t, o, st)
			least := 20 - entries // those of the other files
			if name == "flipped header" {
				least = 20
			}
			if n := len(f.seqs); len(f.damages) != 1 || n < least || n == 20 && least < 20 || (len(f.foreign) > 0) != (name == "of another queue") {
				t.Errorf("%d of 20 are found: %+v", n, f)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func truncate(fsys vfs.FS, path string, size int64) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}

// TestUndo: what found no room is taken back, and what was there before stays.
func TestUndo(t *testing.T) {
	fsys := memfs.New()
	s := New(Options{FS: fsys, Queue: 1, Dir: "q", MaxSize: 4000})
	fill(t, s, 1, 5)
	files := s.Files()
	for _, first := range []uint64{6, 60} { // in the same file, and in another one
		fsys.Limit(files[0].Size + 100)
		var err error
		for seq := first; seq < first+50 && err == nil; seq++ {
			_, _, _, err = s.Append(rec(seq), nil, seq)
		}
		if err = errors.Join(err, s.Commit()); !errors.Is(err, unix.ENOSPC) {
			t.Fatalf("the disk is full: %v", err)
		}
		fsys.Fault(func(op memfs.Op) error {
			if !s.mu.TryLock() {
				return fmt.Errorf("the lock is held during %+v", op)
			}
			s.mu.Unlock()
			return nil
		})
		if err := s.Undo(); err != nil {
			t.Fatal(err)
		}
		fsys.Fault(nil)
		if got := s.Files(); !reflect.DeepEqual(got, files) {
			t.Errorf("files %+v, before %+v", got, files)
		}
		fsys.Limit(0)
		s.Seal()
		files[0].Active = false
	}
	fill(t, s, 6, 10)
	if n := len(s.Files()); n != 2 {
		t.Errorf("%d files", n)
	}
}

// TestVolatile: transient messages are not synced and not found again.
func TestVolatile(t *testing.T) {
	fsys := memfs.New()
	o := Options{FS: fsys, Queue: 1, Dir: "q", MaxSize: 1000, Volatile: true}
	s := New(o)
	fill(t, s, 1, 20)
	if n := fsys.Count(memfs.OpSync); n > 0 || s.Files()[0].ID&VolatileBit == 0 {
		t.Errorf("%d syncs, %+v", n, s.Files())
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if _, _, _, err := s.Append(rec(9), nil, 9); err == nil {
		t.Error("append after Close")
	}
	o.Volatile = false
	_, f := load(t, o, record.State{})
	if names, _ := fsys.ReadDir("q"); len(f.seqs)+len(f.damages)+len(names) > 0 {
		t.Errorf("%+v %v", f, names)
	}
}
