package pack

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/must"
)

// compact copies the sources to a new pack, and returns it with the positions of the messages that were reported as damaged.
func (r *rig) compact(sources ...Source) (p Source, damaged []uint64) {
	r.t.Helper()
	w := r.Create(func(int64) {})
	must.Succeed(r.t, r.Copy(w, sources, func(_ uint32, l record.Location) { damaged = append(damaged, l.Seq) }))
	if used := r.o.Pool.Used(); used != 0 {
		r.t.Errorf("the copy has left %d bytes in the memory pool", used)
	}
	return r.finish(w), damaged
}

func TestCopyMergesWantedMessagesByQueueAndPosition(t *testing.T) {
	r := newRig(t)
	a := r.write(stored{1, 1, 10}, stored{1, 3, 30}, stored{1, 5, 50}, stored{2, 2, 20})
	b := r.write(stored{1, 2, 21}, stored{2, 1, 11}, stored{2, 3, 31})
	a.Wanted = listOf(slices.Delete(a.list(), 2, 3)...)
	p, damaged := r.compact(a, Source{b.Pack, listOf()}, b)
	r.wantContent(p, stored{1, 1, 10}, stored{1, 2, 21}, stored{1, 3, 30}, stored{2, 1, 11}, stored{2, 2, 20}, stored{2, 3, 31})
	if len(damaged) != 0 {
		t.Errorf("the messages %v count as damaged", damaged)
	}
}

func TestCopyLeavesOutDamagedMessages(t *testing.T) {
	r := newRig(t)
	messages := []stored{{1, 1, 10}, {1, 2, 10}, {1, 3, maxReadSize}, {1, 4, maxReadSize}, {1, 5, maxReadSize + 7}, {1, 6, 10}}
	old := r.write(messages...)
	r.damage(old, 1)
	r.damage(old, 2)
	must.Succeed(r.t, r.fs.FlipBit(r.Path(old.ID), int64(old.list()[3].Off), 0))
	p, damaged := r.compact(old)
	r.wantContent(p, messages[0], messages[4], messages[5])
	if want := []uint64{2, 3, 4}; !slices.Equal(damaged, want) {
		t.Errorf("the messages %v count as damaged, want %v", damaged, want)
	}
}

// The memory pool is charged for a batch, for the buffer of reads and for that of the Writer.
func TestCopyTakesBoundedMemory(t *testing.T) {
	r := newRig(t)
	var messages []stored
	for seq := range uint64(12) {
		messages = append(messages, stored{1, seq, 300 << 10})
	}
	old := r.write(messages...)
	var used int64
	w := r.Create(func(int64) { used = max(used, r.o.Pool.Used()) })
	must.Succeed(r.t, r.Copy(w, []Source{old}, nil))
	want := minBatchMemory + maxReadSize + bytesPerSync + old.Wanted.Memory()
	if used > want || used < want-2*bytesPerEntry {
		t.Errorf("the copy has taken %d bytes, want %d or a little less", used, want)
	}
	r.wantContent(r.finish(w), messages...)
}

// sized returns a message whose record takes exactly the given bytes.
func sized(seq uint64, bytes int) stored {
	m := stored{1, seq, bytes}
	m.size -= len(m.payload()) + record.NewFrames(record.Version2, 1).FrameSize() - bytes
	return m
}

func TestNeighboursAreReadTogether(t *testing.T) {
	for _, c := range []struct {
		name  string
		sizes [3]int // of three records, of which the second is not wanted
		reads int
	}{
		{"the longest gap", [3]int{100, maxReadGap, 100}, 1},
		{"a longer gap", [3]int{100, maxReadGap + 1, 100}, 2},
		{"the longest read", [3]int{100, 100, maxReadSize - 200}, 1},
		{"a longer read", [3]int{100, 100, maxReadSize - 199}, 2},
		{"the largest record that is read at once", [3]int{100, 100, maxReadSize}, 2},
		{"a record that is read in pieces, once to check it and once to copy it", [3]int{100, 100, maxReadSize + 1}, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			first, last := sized(1, c.sizes[0]), sized(3, c.sizes[2])
			old := r.write(first, sized(2, c.sizes[1]), last)
			old.Wanted = listOf(slices.Delete(old.list(), 1, 2)...)
			before := r.fs.Count(memfs.OpRead)
			p, _ := r.compact(old)
			if reads := r.fs.Count(memfs.OpRead) - before; reads != c.reads {
				t.Errorf("the copy has read %d times, want %d", reads, c.reads)
			}
			r.wantContent(p, first, last)
		})
	}
}

func TestCopyFailsIfAPackCannotBeOpened(t *testing.T) {
	for _, size := range []int{10, maxReadSize} {
		r := newRig(t)
		p := r.write(stored{1, 1, size})
		r.failAt(memfs.OpOpen, 1)
		if err := r.Copy(r.Create(func(int64) {}), []Source{p}, nil); !errors.Is(err, errDisk) {
			t.Errorf("the copy of a body of %d bytes returns %v", size, err)
		}
	}
}

// A part of a large message is in the new pack before its checksum is known, so the message cannot be left out any more.
func TestCopyFailsIfALargeMessageChangesBetweenItsReads(t *testing.T) {
	r := newRig(t)
	p := r.write(stored{1, 1, maxReadSize + 100})
	w := r.Create(func(int64) { r.damage(p, 0) })
	if err := r.Copy(w, []Source{p}, nil); !errors.Is(err, backingqueue.ErrDamaged) {
		t.Errorf("the copy returns %v", err)
	}
}

func TestWriterSyncsInSteps(t *testing.T) {
	r := newRig(t)
	var steps []int64
	w := r.Create(func(bytes int64) { steps = append(steps, bytes) })
	stored{1, 1, 2 * bytesPerSync}.addTo(w)
	p := r.finish(w)
	if want := []int64{bytesPerSync, bytesPerSync, p.Size - 2*bytesPerSync}; !slices.Equal(steps, want) {
		t.Errorf("the steps are %v, want %v", steps, want)
	}
}

func TestWriterWithoutMessagesMakesNoPack(t *testing.T) {
	r := newRig(t)
	if id, _, err := r.Create(nil).Finish(); id != 0 || err != nil {
		t.Errorf("Finish returns %d, %v", id, err)
	}
	r.wantFiles("j")
}

func TestFailedWriterLeavesNoPack(t *testing.T) {
	for name, kind := range map[string]memfs.OpKind{
		"create": memfs.OpCreate, "write": memfs.OpWrite, "sync": memfs.OpSync, "rename": memfs.OpRename,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.failAt(kind, 1)
			w := r.Create(func(int64) {})
			stored{1, 1, bytesPerSync}.addTo(w) // the second step must not hide the error of the first
			if _, _, err := w.Finish(); !errors.Is(err, errDisk) || len(r.Files()) != 0 {
				t.Errorf("Finish returns %v, and the set has %v", err, r.Files())
			}
			r.wantFiles("j")
		})
	}
}

func TestPackIsNotAddedUntilItsNameIsDurable(t *testing.T) {
	r := newRig(t)
	r.failAt(memfs.OpSyncDir, 2) // the first is that of the indexes
	w := r.Create(func(int64) {})
	stored{1, 1, 10}.addTo(w)
	if _, _, err := w.Finish(); err == nil || len(r.Files()) != 0 {
		t.Errorf("Finish returns %v, and the set has %v", err, r.Files())
	}
}

func TestFailureToWriteAnIndexIsOnlyLogged(t *testing.T) {
	r := newRig(t)
	r.failAt(memfs.OpWrite, 2) // the first is that of the pack
	r.wantContent(r.write(twoMessages...), twoMessages...)
	r.wantFiles("d", "0000000001.index2")
	if !strings.Contains(r.log.String(), "could not write the index") {
		t.Errorf("the log has %q", &r.log)
	}
}

func TestDroppedPackCannotBeRead(t *testing.T) {
	r := newRig(t)
	p := r.write(twoMessages...)
	must.Succeed(r.t, r.Drop(p.ID))
	r.wantFiles("d")
	r.MarkDamaged(p.ID)
	_, _, err := r.ReadAt(p.ID, make([]byte, 1), 0)
	if _, ok := r.Info(p.ID); ok || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the set has the pack: %v; a read returns %v", ok, err)
	}
}

func TestPacksAreRecognisedByNameAndID(t *testing.T) {
	for name, want := range map[string]bool{"1.pack": true, "1.index": true, "1.index2": true, "1.journal": false, "1.pack.dropped": false} {
		if IsPackFile(name) != want {
			t.Errorf("IsPackFile(%q) is not %v", name, want)
		}
	}
	for id, want := range map[uint32]bool{newRig(t).Next(): true, 1: false, 1<<31 + 1: false, 1<<30 + 1: false} {
		if IsPackID(id) != want {
			t.Errorf("IsPackID(%#x) is not %v", id, want)
		}
	}
}

// A batch ends when either its entries or its payloads are full, so the second of two messages needs a read of its own.
func TestBatchHoldsOnlyWhatFits(t *testing.T) {
	r := newRig(t)
	p := r.write(sized(1, 100), sized(2, 100))
	for _, c := range []struct{ entries, payloads, reads int }{{2, 200, 1}, {1, 200, 2}, {2, 199, 2}} {
		b := r.newBatch([]Source{p}, true)
		b.entries, b.payloads = make([]entry, 0, c.entries), make([]byte, c.payloads)
		before := r.fs.Count(memfs.OpRead)
		must.Succeed(r.t, b.run(func(*entry) error { return nil }))
		if reads := r.fs.Count(memfs.OpRead) - before; reads != c.reads {
			t.Errorf("%+v: the batch has read %d times", c, reads)
		}
	}
}

func TestCheckKeepsNoPayloads(t *testing.T) {
	r := newRig(t)
	p := r.write(twoMessages...)
	if got, want := r.newBatch([]Source{p}, false).memory(), 2*bytesPerEntry+p.Size+p.Wanted.Memory(); got != want {
		t.Errorf("the batch takes %d bytes, want %d", got, want)
	}
	before := r.fs.Count(memfs.OpRead)
	must.Succeed(r.t, r.Check(p, func(record.Location, bool) {}))
	if reads := r.fs.Count(memfs.OpRead) - before; reads != 1 {
		t.Errorf("the check has read %d times, want once", reads)
	}
}
