package spool

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
)

// disk keeps each write apart, without a copy.
type disk struct {
	full                bool
	createErr, writeErr error
	creating            func()
	open                int
}

type file struct {
	disk   *disk
	writes map[int64][]byte
}

func (d *disk) HasRoom(int64) bool { return !d.full }

func (d *disk) Create() (File, error) {
	if d.createErr != nil {
		return nil, d.createErr
	}
	if meanwhile := d.creating; meanwhile != nil {
		d.creating = nil
		meanwhile()
	}
	d.open++
	return &file{d, map[int64][]byte{}}, nil
}

func (f *file) WriteAt(b []byte, at int64) (int, error) {
	f.writes[at] = b
	return len(b), f.disk.writeErr
}

var errUnreadable = errors.New("unreadable")

func (f *file) ReadAt(b []byte, at int64) (int, error) {
	for from, written := range f.writes {
		if from <= at && at+int64(len(b)) <= from+int64(len(written)) {
			return copy(b, written[at-from:]), nil
		}
	}
	return 0, errUnreadable
}

func (f *file) Close() error {
	f.writes = nil
	f.disk.open--
	return nil
}

var noise = sync.OnceValue(func() []byte {
	b := make([]byte, 4*PieceSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
})

func put(t *testing.T, s *Spool, b []byte) Extent {
	t.Helper()
	e, err := s.Put(b)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestExtentsShareAFileAndAreReadFromAnyPiece(t *testing.T) {
	d := &disk{}
	s, extents, total := New(d), map[int]Extent{}, 0
	pieces := map[int]int{1: 1, PieceSize: 1, PieceSize + 1: 2, 3*PieceSize - 1: 3}
	for size := range pieces {
		extents[size] = put(t, s, noise()[4*PieceSize-size:])
		total += size
	}
	if d.open != 1 || s.Bytes() != int64(total) {
		t.Errorf("%d bytes are in %d files, want %d in one", s.Bytes(), d.open, total)
	}
	for size, e := range extents {
		if e.Size() != int64(size) || e.Pieces() != pieces[size] {
			t.Errorf("an extent of %d bytes has %d, in %d pieces", size, e.Size(), e.Pieces())
		}
		for first := range e.Pieces() {
			rest := noise()[(4+first)*PieceSize-size:]
			got, err := e.Read(first, make([]byte, 2*PieceSize))
			if err != nil || !bytes.Equal(got, rest[:min(len(rest), 2*PieceSize)]) {
				t.Errorf("%d bytes, from piece %d: other bytes, or %v", size, first, err)
			}
		}
		s.Free(e)
	}
	if d.open != 0 || s.Bytes() != 0 {
		t.Errorf("%d files and %d bytes are left", d.open, s.Bytes())
	}
	put(t, s, noise())
	if d.open != 1 {
		t.Error("the emptied spool has begun no new file")
	}
}

func TestAFullFileGoesWithoutWaitingForLaterExtents(t *testing.T) {
	d := &disk{}
	s := New(d)
	var early []Extent
	for range fileSize / len(noise()) {
		early = append(early, put(t, s, noise()))
	}
	late := put(t, s, noise())
	for _, e := range early {
		if d.open != 2 {
			t.Fatalf("%d files are open, want 2", d.open)
		}
		s.Free(e)
	}
	if _, err := late.Read(0, make([]byte, PieceSize)); err != nil || d.open != 1 {
		t.Errorf("%d files are open, and the later extent reads with %v", d.open, err)
	}
}

func TestTwoWhoCreateAFileAtOnceKeepOne(t *testing.T) {
	d := &disk{}
	s := New(d)
	d.creating = func() { put(t, s, noise()) }
	if _, err := put(t, s, noise()).Read(0, make([]byte, PieceSize)); err != nil || d.open != 1 {
		t.Errorf("%d files are open, and the slower one reads with %v", d.open, err)
	}
}

func TestAFailedPutLeavesNothing(t *testing.T) {
	broken := errors.New("broken")
	for d, want := range map[*disk]error{{full: true}: errNoRoom, {createErr: broken}: broken, {writeErr: broken}: broken} {
		s := New(d)
		if _, err := s.Put(noise()); !errors.Is(err, want) || s.Bytes() != 0 || d.open != 0 {
			t.Errorf("%+v: %v, and %d bytes are left", d, err, s.Bytes())
		}
	}
	if _, err := New(nil).Put(noise()); !errors.Is(err, errNoRoom) {
		t.Errorf("without a disk: %v", err)
	}
}

func TestDamageIsNotPassedOn(t *testing.T) {
	stored := bytes.Clone(noise())
	e := put(t, New(&disk{}), stored)
	stored[PieceSize] ^= 1
	for first, damaged := range []bool{true, true, false, false} {
		if got, err := e.Read(first, make([]byte, 2*PieceSize)); (err != nil) != damaged || damaged && got != nil {
			t.Errorf("from piece %d: %d bytes, %v", first, len(got), err)
		}
	}
	clear(e.file.File.(*file).writes)
	if _, err := e.Read(3, make([]byte, PieceSize)); !errors.Is(err, errUnreadable) {
		t.Errorf("a failed read gives %v", err)
	}
}
