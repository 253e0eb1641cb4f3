package store

import (
	"errors"
	"strings"
	"testing"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// offset finds the first record in a file that satisfies f.
func (r *rig) offset(path string, file uint64, f func(record.Record) bool) int64 {
	r.t.Helper()
	b, err := vfs.ReadFile(r.fs, path)
	if err != nil {
		r.t.Fatal(err)
	}
	frames, err := record.ReadHeader(b, file)
	if err != nil {
		r.t.Fatal(err)
	}
	at := int64(-1)
	_, _, err = frames.Scan(b, int64(len(b)), func(off int64, _ int, p []byte) error {
		if rec, err := record.Decode(p); err == nil && at < 0 && f(rec) {
			at = off
		}
		return nil
	})
	if err != nil || at < 0 {
		r.t.Fatalf("no such record in %s: %v", path, err)
	}
	return at
}

func seqIs(id backingqueue.ID, seq uint64) func(record.Record) bool {
	return func(rec record.Record) bool {
		return rec.Type == record.TypeAppend && rec.Queue == id && rec.Entry.Seq == seq
	}
}

// flip damages a message where it is on disk.
func (r *rig) flip(path string, file uint64, id backingqueue.ID, seq uint64) {
	r.t.Helper()
	if err := r.fs.FlipBit(path, r.offset(path, file, seqIs(id, seq))+30, 3); err != nil {
		r.t.Fatal(err)
	}
}

const firstJournal = "data/journal/0000000001.journal"

// TestDamageInJournal: a flipped bit costs the message that it hits and nothing else. The queue says so until its owner has taken
// note, and the position stays known until it is given up.
func TestDamageInJournal(t *testing.T) {
	r := newRig(t, Options{})
	q1, _ := r.open(1)
	q2, _ := r.open(2)
	for i := range uint64(10) {
		r.fill(q1, 1+i, 1, 40)
		r.flush()
		r.fill(q2, 1+i, 1, 40)
		r.flush()
	}
	r.stop()
	r.flip(firstJournal, 1, 1, 6)
	for restart := range 2 {
		r.start()
		q1, rec := r.open(1)
		if !rec.Found || !rec.Damaged || rec.Lost != 1 || rec.MayHaveLostMore || rec.Detail == "" {
			t.Fatalf("restart %d: %+v", restart, rec)
		}
		r.check(q1, 1, 10, 6)
		q2, rec := r.open(2)
		if !rec.Found || rec.Damaged {
			t.Fatalf("restart %d: the other queue: %+v", restart, rec)
		}
		r.check(q2, 1, 10)
		if log := r.log.String(); !strings.Contains(log, firstJournal) || !strings.Contains(log, "queue=1") || !strings.Contains(log, "positions=6\n") {
			t.Fatalf("log %s", log)
		}
		if restart == 1 {
			if _, err := q1.Remove([]backingqueue.Range{{First: 1, Last: 7}}); err != nil {
				t.Fatal(err)
			}
			if _, err := q1.SetMeta([]byte("noted")); err != nil {
				t.Fatal(err)
			}
			r.fill(q1, 11, 3, 10)
		}
		r.stop()
	}
	r.start()
	q1, rec := r.open(1)
	if rec.Damaged {
		t.Fatalf("after the owner took note: %+v", rec)
	}
	r.check(q1, 8, 13)
}

// TestHealed: what is inserted again is lost no longer.
func TestHealed(t *testing.T) {
	r := newRig(t, Options{})
	q, _ := r.open(1)
	r.fill(q, 1, 10, 40)
	r.stop()
	r.flip(firstJournal, 1, 1, 4)
	r.start()
	q, _ = r.open(1)
	r.check(q, 1, 10, 4)
	if _, err := q.Insert(testEntry(4, 40)); err != nil {
		t.Fatal(err)
	}
	r.check(q, 1, 10)
	r.restart()
	q, _ = r.open(1)
	r.check(q, 1, 10)
}

// booted is a file system that knows whether the machine has failed.
type booted struct {
	*memfs.FS
	id string
}

func (b *booted) BootID() string { return b.id }

// TestTornTail: what a power failure, or a kill during a write, left of the last batch is cut and logged, and is no damage. After any other
// kill it is, even if nothing else says that the batch had been written.
func TestTornTail(t *testing.T) {
	for name, c := range map[string]struct {
		boot string // the next
		harm func(r *rig, at int64) error
		torn bool
	}{
		"power failure": {"2", func(r *rig, at int64) error { return r.fs.FlipBit(firstJournal, at+20, 0) }, true},
		"killed":        {"1", func(r *rig, at int64) error { return r.fs.FlipBit(firstJournal, at+20, 0) }, false},
		"a failed write left out a sector": {"1", func(r *rig, at int64) error {
			f, err := r.fs.Open(firstJournal)
			_, writeErr := f.WriteAt(make([]byte, 512), (at+511)/512*512)
			return errors.Join(err, writeErr, f.Close())
		}, true},
		"killed while it wrote": {"1", func(r *rig, at int64) error {
			f, err := r.fs.Open(firstJournal)
			end := (at + 4095) / 4096 * 4096
			_, writeErr := f.WriteAt(make([]byte, 64<<10), end)
			return errors.Join(err, writeErr, f.Close())
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Options{})
			r.stop()
			disk := &booted{r.fs, "1"}
			r.o.FS = disk
			r.start()
			q, _ := r.open(1)
			r.fill(q, 1, 10, 40)
			r.flush()
			digests := []string{"data/digests/0000000001.digest", "data/digests/0000000001.digest2"}
			digest, err := vfs.ReadFile(r.fs, digests[0])
			if err != nil {
				t.Fatal(err)
			}
			r.fill(q, 11, 10, 1000)
			r.flush()
			r.fs.Fault(func(memfs.Op) error { return errDisk })
			_ = r.s.Close()
			r.fs.Fault(nil)
			for _, path := range digests { // of the last batch they say nothing yet
				if err := errors.Join(r.fs.Remove(path), vfs.WriteFile(r.fs, path, digest)); err != nil {
					t.Fatal(err)
				}
			}
			if err := c.harm(r, r.offset(firstJournal, 1, seqIs(1, 15))); err != nil {
				t.Fatal(err)
			}
			disk.id = c.boot
			r.start()
			q, rec := r.open(1)
			if rec.MayHaveLostMore == c.torn || c.torn != strings.Contains(r.log.String(), "truncating the journal's torn end") {
				t.Fatalf("%+v, log %s", rec, r.log)
			}
			if last := q.Stats().LastSeq; c.torn != (last < 20) || last < 14 {
				t.Errorf("the last message is %d", last)
			}
			r.restart()
			q, _ = r.open(1)
			if c.torn {
				r.check(q, 1, q.Stats().LastSeq)
			}
		})
	}
}

// TestDamageOfTheNewest: of a process that was killed even the last batch is known to have been on disk, whatever happened to it. If its
// end is gone there may have been more.
func TestDamageOfTheNewest(t *testing.T) {
	for name, harm := range map[string]func(r *rig) error{
		"flipped bit": func(r *rig) error { r.flip(firstJournal, 1, 1, 20); return nil },
		"zeroes from the middle of a record on": func(r *rig) error {
			f, err := r.fs.Open(firstJournal)
			_, writeErr := f.WriteAt(make([]byte, 4096), r.offset(firstJournal, 1, seqIs(1, 20))+20)
			return errors.Join(err, writeErr, f.Close())
		},
		"cut short": func(r *rig) error {
			f, err := r.fs.Open(firstJournal)
			return errors.Join(err, f.Truncate(r.offset(firstJournal, 1, seqIs(1, 20))), f.Close())
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Options{})
			q, _ := r.open(1)
			r.fill(q, 1, 10, 40)
			r.flush()
			r.fill(q, 11, 10, 40)
			r.flush()
			r.fs.Fault(func(memfs.Op) error { return errDisk })
			_ = r.s.Close()
			r.fs.Fault(nil)
			if err := harm(r); err != nil {
				t.Fatal(err)
			}
			r.start()
			q, rec := r.open(1)
			if !rec.Damaged || rec.Lost != 1 || rec.MayHaveLostMore != (name != "flipped bit") || q.Stats().NextSeq != 21 {
				t.Fatalf("%+v, %+v", rec, q.Stats())
			}
			r.check(q, 1, 20, 20)
		})
	}
}

// TestMissingJournal: the newest journal file is gone; it is known which messages were in it, and whose.
func TestMissingJournal(t *testing.T) {
	r := newRig(t, Options{JournalFiles: 100})
	q1, _ := r.open(1)
	q2, _ := r.open(2)
	r.fill(q1, 1, 10, 40)
	r.fill(q2, 1, 10, 40)
	r.flush()
	r.s.j.Rotate(0)
	r.fill(q1, 11, 10, 40)
	q3, _ := r.open(3)
	r.fill(q3, 1, 2, 40)
	if _, err := q1.Remove([]backingqueue.Range{{First: 1, Last: 12}}); err != nil {
		t.Fatal(err)
	}
	r.stop()
	if err := r.fs.Remove("data/journal/0000000002.journal"); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		r.start()
		q1, rec := r.open(1)
		if !rec.Damaged || rec.Lost != 8 || rec.MayHaveLostMore {
			t.Fatalf("%+v", rec)
		}
		r.check(q1, 13, 20, 13, 14, 15, 16, 17, 18, 19, 20)
		q2, rec = r.open(2)
		if rec.Damaged {
			t.Fatalf("the other queue: %+v", rec)
		}
		r.check(q2, 1, 10)
		_, rec = r.open(3)
		if !rec.Found || rec.Lost != 2 || rec.MayHaveLostMore {
			t.Fatalf("the queue that was in no other file: %+v", rec)
		}
		r.stop()
	}
}

// segmented makes a store whose queue 1 has entries in segments.
func segmented(t *testing.T) *rig { return aged(t, record.Version2) }

// inPacks makes a store whose queue 1 has entries in packs.
func inPacks(t *testing.T) *rig { return aged(t, 0) }

func aged(t *testing.T, format int) *rig {
	r := newRig(t, Options{JournalFileSize: 2000, JournalFiles: 1, Format: format})
	q, _ := r.open(1)
	for seq := uint64(1); seq <= 100; seq++ {
		r.fill(q, seq, 1, 60)
		r.flush()
	}
	if err := r.s.tend(); err != nil {
		t.Fatal(err)
	}
	if n := q.Files(); n < 3 {
		t.Fatalf("%d files", n)
	}
	return r
}

// TestDamageInSegment: whatever happens to a segment file, the messages that it cost are known, and no others are lost.
func TestDamageInSegment(t *testing.T) {
	const file = "data/queues/1/0000000002.segment"
	for name, harm := range map[string]func(r *rig) error{
		"flipped bit": func(r *rig) error { return r.fs.FlipBit(file, 700, 5) },
		"missing":     func(r *rig) error { return r.fs.Remove(file) },
		"older": func(r *rig) error {
			return errors.Join(r.fs.Remove(file), r.fs.Rename("data/queues/1/0000000001.segment", file))
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := segmented(t)
			r.stop()
			if err := harm(r); err != nil {
				t.Fatal(err)
			}
			r.start()
			q, rec := r.open(1)
			st := q.Stats()
			if !rec.Damaged || rec.MayHaveLostMore || !strings.Contains(rec.Detail, file) || st.Messages+int(rec.Lost) != 100 || rec.Lost == 0 || st.NextSeq != 101 {
				t.Fatalf("%+v, %+v", rec, st)
			}
			var lost []uint64
			for _, g := range q.Lost() {
				for seq := g.First; seq <= g.Last; seq++ {
					lost = append(lost, seq)
				}
			}
			r.check(q, 1, 100, lost...)
		})
	}
}

// TestDamageWhileReading: a message that cannot be read any more is reported once, and is lost; the next one is read.
func TestDamageWhileReading(t *testing.T) {
	r := segmented(t)
	r.restart()
	q, _ := r.open(1)
	file := "data/queues/1/0000000001.segment"
	r.flip(file, uint64(1|1<<31), 1, 4)
	if _, _, err := q.Get(4); !errors.Is(err, backingqueue.ErrDamaged) || !strings.Contains(err.Error(), file) {
		t.Fatalf("get: %v", err)
	}
	if _, held, err := q.Get(4); held || err != nil {
		t.Fatalf("get again: %v %v", held, err)
	}
	r.check(q, 1, 100, 4)
	r.restart()
	q, rec := r.open(1)
	if !rec.Damaged || rec.Lost != 1 {
		t.Fatalf("after a restart: %+v", rec)
	}
	r.check(q, 1, 100, 4)
}

// TestFilesVanishWhileRunning: files that are removed or cut under a running store cost the messages that only they had. The store goes on,
// and everything else moves on.
func TestFilesVanishWhileRunning(t *testing.T) {
	for name, harm := range map[string]func(r *rig, path string) error{
		"removed": func(r *rig, path string) error { return r.fs.Remove(path) },
		"cut short": func(r *rig, path string) error {
			f, err := r.fs.Open(path)
			return errors.Join(err, f.Truncate(700), f.Close())
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := segmented(t)
			r.restart() // nothing is in memory any more
			q, _ := r.open(1)
			r.keepFiles(50)
			for seq := uint64(101); seq <= 200; seq++ {
				r.fill(q, seq, 1, 60)
				r.flush()
			}
			if err := errors.Join(harm(r, "data/queues/1/0000000001.segment"), harm(r, r.s.j.Path(r.s.j.Files()[1].ID)), r.s.scrubFrom(0)); err != nil {
				t.Fatal(err)
			}
			lost := q.Lost()
			if n := len(lost); n == 0 || lost[n-1].Last > 100 {
				t.Fatalf("lost %v: what is in memory is written again", lost)
			}
			r.keepFiles(1)
			r.s.UsePacks()
			if err := r.s.runJanitor(); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				r.check(q, 1, 200, positions(lost)...)
				r.restart()
				q, _ = r.open(1)
			}
		})
	}
}

func positions(rs []backingqueue.Range) (all []uint64) {
	for _, g := range rs {
		for seq := g.First; seq <= g.Last; seq++ {
			all = append(all, seq)
		}
	}
	return all
}
