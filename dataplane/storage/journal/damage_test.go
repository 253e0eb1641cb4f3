package journal

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// seen notes the numbers of the records that a journal of one queue shows.
type seen struct {
	numbers       []uint64
	lost, unknown int
}

func (s *seen) Record(_ Pos, p []byte) error {
	r, err := record.Decode(p)
	s.numbers = append(s.numbers, r.Number)
	return err
}

func (s *seen) Lost(_ uint32, op record.Op) error {
	for n := range op.Count {
		s.numbers = append(s.numbers, op.Number+n)
		s.lost++
	}
	return nil
}

func (s *seen) Unknown(uint32) { s.unknown++ }

// written is a journal of three files, each with ten messages of queue 1 and a removal of each, as a process leaves it that was killed.
// It gives the newest file's content as it was in between, too.
func written(t *testing.T, fsys vfs.FS, version int) (j *Journal, older []byte) {
	t.Helper()
	if err := errors.Join(fsys.MkdirAll("j"), fsys.MkdirAll("d")); err != nil {
		t.Fatal(err)
	}
	j, _, err := Load(Options{FS: fsys, Dir: "j", Digests: "d", Version: version, Log: slog.New(slog.DiscardHandler)}, visit(nil))
	if err != nil {
		t.Fatal(err)
	}
	j.Start()
	s := NewStream(nil)
	put := func(n uint64, p []byte, entry bool) {
		if _, err := j.Put(s, n, p, nil, entry); err != nil {
			t.Fatal(err)
		}
	}
	for n := uint64(1); n <= 60; n += 2 {
		e := backingqueue.Entry{Seq: n}
		put(n, append(record.AppendEntry(record.Head(nil, record.TypeAppend, 1, n), &e), make([]byte, 50)...), true)
		put(n+1, record.AppendRanges(record.Head(nil, record.TypeRemove, 1, n+1), []backingqueue.Range{{First: n, Last: n}}), false)
		if err := j.Flush(); err != nil {
			t.Fatal(err)
		}
		if n%20 == 19 {
			j.Rotate(0)
		}
		if n == 51 {
			if older, err = vfs.ReadFile(fsys, j.Path(3)); err != nil {
				t.Fatal(err)
			}
		}
	}
	return j, older
}

// A large digest is synced when it is complete, so that the kernel does not write many at once. A small one costs no sync.
func TestLargeDigestsAreSynced(t *testing.T) {
	fsys := memfs.New()
	var synced []string
	fsys.Fault(func(op memfs.Op) error {
		if op.Kind == memfs.OpSync && strings.Contains(op.Path, ".digest") {
			synced = append(synced, path.Base(op.Path))
		}
		return nil
	})
	j, _ := written(t, fsys, record.Version2)
	s := NewStream(nil)
	for n := uint64(1); n <= largeDigest/8; n++ {
		removal := record.AppendRanges(record.Head(nil, record.TypeRemove, 2, n), []backingqueue.Range{{First: n, Last: n}})
		if _, err := j.Put(s, n, removal, nil, false); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(j.RotateAndFlush(), j.Close()); err != nil {
		t.Fatal(err)
	}
	if want := []string{"0000000004.digest", "0000000004.digest2"}; !slices.Equal(synced, want) {
		t.Errorf("synced %v, want %v", synced, want)
	}
}

// TestDamage: whatever happens to one file, Load notices, finds all the others' records and those of the file that are whole, and the
// digest tells of exactly the rest.
func TestDamage(t *testing.T) {
	replace := func(fsys *memfs.FS, path string, content []byte) error {
		return errors.Join(fsys.Remove(path), vfs.WriteFile(fsys, path, content))
	}
	other := memfs.New()
	stranger, _ := written(t, other, 0)
	foreign, err := vfs.ReadFile(other, stranger.Path(2))
	if err != nil {
		t.Fatal(err)
	}
	harms := map[string]func(fsys *memfs.FS, older []byte) error{
		"bit in the middle":       func(fsys *memfs.FS, _ []byte) error { return fsys.FlipBit("j/0000000002.journal", 500, 1) },
		"bit in a header":         func(fsys *memfs.FS, _ []byte) error { return fsys.FlipBit("j/0000000002.journal", 25, 1) },
		"bit in the last message": func(fsys *memfs.FS, older []byte) error { return fsys.FlipBit("j/0000000003.journal", 950, 1) },
		"first file gone":         func(fsys *memfs.FS, _ []byte) error { return fsys.Remove("j/0000000001.journal") },
		"middle file gone":        func(fsys *memfs.FS, _ []byte) error { return fsys.Remove("j/0000000002.journal") },
		"newest file gone":        func(fsys *memfs.FS, _ []byte) error { return fsys.Remove("j/0000000003.journal") },
		"newest file older":       func(fsys *memfs.FS, older []byte) error { return replace(fsys, "j/0000000003.journal", older) },
		"newest file empty":       func(fsys *memfs.FS, _ []byte) error { return replace(fsys, "j/0000000003.journal", nil) },
		"file of another node":    func(fsys *memfs.FS, _ []byte) error { return replace(fsys, "j/0000000002.journal", foreign) },
	}
	for name, harm := range harms {
		t.Run(name, func(t *testing.T) {
			fsys := memfs.New()
			killed, older := written(t, fsys, 0)
			defer killed.Close()
			if err := harm(fsys, older); err != nil {
				t.Fatal(err)
			}
			var j *Journal
			var damages []Damage
			for range 2 { // Replay shows the same
				v := &seen{}
				if j == nil {
					j, damages, err = Load(Options{FS: fsys, Dir: "j", Digests: "d", Log: slog.New(slog.DiscardHandler)}, v)
				} else {
					err = j.Replay(v)
				}
				// Of the newest file's last moments before the kill the digest may not tell.
				if ends := strings.HasPrefix(name, "newest file"); err != nil || len(damages) != 1 || (v.unknown > 0) != ends {
					t.Fatalf("%v, %d unknown, %+v", err, v.unknown, damages)
				}
				if len(v.numbers) != 60 || !slices.IsSorted(v.numbers) || (v.lost == 0) != (name == "bit in a header") {
					t.Errorf("%d of 60 records are found or known to be lost, %d lost: %v, %+v", len(v.numbers), v.lost, v.numbers, damages)
				}
			}
			j.Start()
			if err := j.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// A start mends the digests, so that it is known what later damage has cost. It leaves those alone that are complete.
func TestDigestsAreMendedAtStart(t *testing.T) {
	halve := func(fsys *memfs.FS, path string) error {
		b, err := vfs.ReadFile(fsys, path)
		return errors.Join(err, vfs.ReplaceFile(fsys, path, b[:len(b)/2]))
	}
	harms := map[string]func(*memfs.FS, string) error{
		"cut short": halve,
		"gone":      (*memfs.FS).Remove,
		"flipped":   func(fsys *memfs.FS, path string) error { return fsys.FlipBit(path, 100, 1) },
		"half replaced": func(fsys *memfs.FS, path string) error {
			return errors.Join(halve(fsys, path), vfs.WriteFile(fsys, path+vfs.NextSuffix, nil))
		},
	}
	load := func(t *testing.T, fsys vfs.FS) *seen {
		v := &seen{}
		j, _, err := Load(Options{FS: fsys, Dir: "j", Digests: "d", Log: slog.New(slog.DiscardHandler)}, v)
		if err != nil {
			t.Fatal(err)
		}
		if err := j.Abandon(); err != nil {
			t.Fatal(err)
		}
		return v
	}
	for name, harm := range harms {
		for _, version := range []int{record.Version1, record.Version2} {
			for copies := 1; copies <= 2; copies++ {
				t.Run(fmt.Sprintf("%d %s in version %d", copies, name, version), func(t *testing.T) {
					fsys := memfs.New()
					killed, _ := written(t, fsys, version)
					defer killed.Close()
					paths := killed.digestPaths(2)
					for _, path := range paths[:copies] {
						if err := harm(fsys, path); err != nil {
							t.Fatal(err)
						}
					}
					load(t, fsys)
					renames := fsys.Count(memfs.OpRename)
					load(t, fsys)
					if fsys.Count(memfs.OpRename) != renames {
						t.Error("complete digests are written again")
					}
					if err := errors.Join(fsys.Remove(paths[1]), halve(fsys, killed.Path(2))); err != nil {
						t.Fatal(err)
					}
					if v := load(t, fsys); v.unknown > 0 || v.lost == 0 || len(v.numbers) != 60 || !slices.IsSorted(v.numbers) {
						t.Errorf("%d gaps are unknown; %d messages of the records %v are lost", v.unknown, v.lost, v.numbers)
					}
				})
			}
		}
	}
}

// TestStaleDigests: a build that knows of no digests leaves them behind when it drops a file; nothing is missing then.
func TestStaleDigests(t *testing.T) {
	fsys := memfs.New()
	killed, _ := written(t, fsys, record.Version1)
	if err := killed.Close(); err != nil {
		t.Fatal(err)
	}
	old, _, err := Load(Options{FS: fsys, Dir: "j", Version: record.Version1, Log: slog.New(slog.DiscardHandler)}, visit(nil))
	if err != nil {
		t.Fatal(err)
	}
	old.Start()
	if _, err := old.Put(NewStream(nil), 1, payload(61), nil, false); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(old.Flush(), old.Drop(1, false), old.Drop(2, true), old.Close()); err != nil {
		t.Fatal(err)
	}
	j := testJournal(t, fsys, 0, nil)
	const want = "[0000000003.digest 0000000003.digest2 0000000004.digest 0000000004.digest2]"
	if names, err := fsys.ReadDir("d"); err != nil || fmt.Sprint(names) != want || len(j.Files()) != 2 {
		t.Errorf("digests %v, files %+v, %v", names, j.Files(), err)
	}
}

// TestFullDisk: what finds no room is refused or waits, nothing is told to be durable, and all is written once there is room.
func TestFullDisk(t *testing.T) {
	fsys := memfs.New()
	j := testJournal(t, fsys, 0, nil)
	s := NewStream(nil)
	put := func(lsn uint64, size int, entry bool) error {
		_, err := j.Put(s, lsn, payload(lsn), make([]byte, size), entry)
		return err
	}
	if err := errors.Join(put(1, 1, true), j.Flush()); err != nil {
		t.Fatal(err)
	}
	fsys.Limit(2 << 20)
	if err := put(2, 3<<20, true); err != nil {
		t.Fatal(err)
	}
	if err := j.Flush(); !errors.Is(err, backingqueue.ErrFull) || s.Durable() != 1 {
		t.Fatalf("flush of more than there is room for: %v, durable %d", err, s.Durable())
	}
	if err := put(3, 1, true); !errors.Is(err, backingqueue.ErrFull) {
		t.Errorf("a message on a full disk: %v", err)
	}
	if err := put(3, 1, false); err != nil {
		t.Errorf("a removal on a full disk: %v", err)
	}
	fsys.Limit(0)
	j.Retry()
	for j.Full() != nil {
		if err := j.Flush(); err != nil && !errors.Is(err, backingqueue.ErrFull) {
			t.Fatal(err)
		}
	}
	if err := j.Flush(); err != nil || s.Durable() != 3 {
		t.Errorf("with room again: %v, durable %d", err, s.Durable())
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	n := 0
	testJournal(t, fsys, 0, func(Pos, []byte) error { n++; return nil })
	if n != 3 {
		t.Errorf("%d records of 3", n)
	}
}
