package store

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/must"
)

const (
	secondPack  = "data/journal/0000000002.pack"
	secondIndex = "data/digests/0000000002.index"
)

func (r *rig) replace(path, by string) error {
	b, err := vfs.ReadFile(r.fs, by)
	return errors.Join(err, vfs.ReplaceFile(r.fs, path, b))
}

func (r *rig) removeIndexes() error {
	return errors.Join(r.fs.Remove(secondIndex), r.fs.Remove(secondIndex+"2"))
}

func TestBacklogIsNeitherCopiedNorReadAtAStart(t *testing.T) {
	const fileSize, messages = 50_000, 4000
	r := newRig(t, Options{JournalFileSize: fileSize})
	m := r.metered()
	q, _ := r.open(1)
	r.fill(q, 1, messages, 1000)
	r.tended()
	r.powerFailure(rand.New(rand.NewPCG(1, 1)))
	if read := m.read.Load(); read > 8*fileSize { // the journal is read twice
		t.Errorf("%d bytes were read", read)
	}
	q, _ = r.open(1)
	r.check(q, 1, messages)
	for seq := uint64(1); seq <= messages; seq += 20 {
		r.remove(q, seq, seq+19)
		r.tended()
	}
	if copied, left := m.copied.Load(), len(r.s.packs.Files()); copied > 0 || left > 0 {
		t.Errorf("%d bytes were copied, and %d packs are left", copied, left)
	}
}

func TestMixedBacklogsAreSortedAfterTheirBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const queues, messages = 10, 400
		r := newRig(t, Options{JournalFileSize: 200_000, JournalFiles: 1})
		m := r.metered()
		var all [queues]backingqueue.Queue
		for i := range all {
			all[i], _ = r.open(backingqueue.ID(i + 1))
		}
		for n := range uint64(queues * messages) {
			r.fill(all[n%queues], 1+n/queues, 1, 1000)
		}
		r.tended()
		if copied := m.copied.Load(); copied > 0 {
			t.Errorf("%d bytes were copied during the burst", copied)
		}
		time.Sleep(time.Minute)
		r.restart()
		q, _ := r.open(1)
		before := r.fs.Count(memfs.OpRead)
		r.check(q, 1, messages)
		if reads := r.fs.Count(memfs.OpRead) - before; reads > messages/3 {
			t.Errorf("%d reads for %d messages", reads, messages)
		}
	})
}

func TestFewSurvivorsTakeFewFiles(t *testing.T) {
	r := newRig(t, Options{JournalFileSize: 50_000})
	away, _ := r.open(1)
	busy, _ := r.open(2)
	for seq := uint64(1); seq <= 200; seq++ {
		r.fill(away, seq, 1, 10)
		r.fill(busy, seq, 1, 40_000)
		r.remove(busy, seq, seq)
		r.tended()
	}
	if n := len(r.s.packs.Files()); n > 12 {
		t.Errorf("%d packs", n)
	}
}

// The start names the messages that are lost, and has all others.
func TestDamageOfAPack(t *testing.T) {
	for name, harm := range map[string]func(r *rig) error{
		"missing":                func(r *rig) error { return r.fs.Remove(secondPack) },
		"missing with its index": func(r *rig) error { return errors.Join(r.fs.Remove(secondPack), r.removeIndexes()) },
		"damaged without index":  func(r *rig) error { return errors.Join(r.fs.FlipBit(secondPack, 700, 5), r.removeIndexes()) },
		"replaced":               func(r *rig) error { return r.replace(secondPack, "data/journal/0000000001.pack") },
		"cut short": func(r *rig) error {
			f, err := r.fs.Open(secondPack)
			return errors.Join(err, f.Truncate(700), f.Close())
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Options{JournalFileSize: 2000})
			q, _ := r.open(1)
			r.fill(q, 1, 100, 60)
			r.retireAll()
			r.stop()
			must.Succeed(r.t, harm(r))
			for range 2 {
				r.start()
				q, rec := r.open(1)
				if rec.MayHaveLostMore || rec.Lost == 0 || rec.Lost > 25 || !strings.Contains(rec.Detail, secondPack) {
					t.Fatalf("%+v", rec)
				}
				r.check(q, 1, 100, positions(q.Lost())...)
				r.tended()
				r.stop()
			}
			if n := strings.Count(r.log.String(), `msg="a pack file`); n != 1 {
				t.Errorf("the damage was met %d times", n)
			}
		})
	}
}

func TestIndexIsRebuilt(t *testing.T) {
	for name, harm := range map[string]func(r *rig) error{
		"missing":      func(r *rig) error { return r.fs.Remove(secondIndex) },
		"both missing": (*rig).removeIndexes,
		"damaged":      func(r *rig) error { return r.fs.FlipBit(secondIndex, 80, 1) },
		"replaced":     func(r *rig) error { return r.replace(secondIndex, "data/digests/0000000001.index") },
	} {
		r := inPacks(t)
		must.Succeed(r.t, harm(r))
		for range 2 {
			r.restart()
			q, _ := r.open(1)
			r.check(q, 1, 100)
		}
		if n := strings.Count(r.log.String(), "rebuilding the index"); n != 1 {
			t.Errorf("%s: rebuilt %d times", name, n)
		}
	}
}

// A message that was truncated is still in a pack. It must not stand in for the lost one that has taken its position.
func TestFormerMessageDoesNotReplaceALostOne(t *testing.T) {
	for _, retired := range []bool{false, true} {
		r := newRig(t, Options{JournalFiles: 100})
		q, _ := r.open(1)
		r.fill(q, 1, 5, 60)
		r.retireAll()
		_, err := q.Truncate(5)
		must.Succeed(r.t, errors.Join(err, r.s.j.RotateAndFlush()))
		r.fill(q, 5, 1, 70)
		r.s.work.Lock()
		must.Succeed(r.t, r.s.retire(r.s.j.Files()[0]))
		r.s.work.Unlock()
		file := r.s.j.Path(3)
		if retired {
			r.retireAll()
			file = secondPack
			must.Succeed(r.t, r.fs.Remove(secondIndex))
		}
		r.stop()
		must.Succeed(r.t, r.fs.Remove(file))
		r.start()
		q, _ = r.open(1)
		r.check(q, 1, 5, 5)
	}
}

func TestPacksOutliveALostJournal(t *testing.T) {
	r := inPacks(t)
	r.retireAll()
	r.stop()
	for _, f := range r.files("data/journal") {
		if strings.HasSuffix(f, ".journal") {
			must.Succeed(r.t, r.fs.Remove("data/journal/"+f))
		}
	}
	must.Succeed(r.t, r.fs.RemoveAll("data/digests"))
	for range 2 {
		r.start()
		q, rec := r.open(1)
		if !rec.MayHaveLostMore {
			t.Errorf("%+v", rec)
		}
		r.check(q, 1, 100)
		r.stop()
	}
}

// The power fails at each call that the janitor makes while it converts, retires and compacts.
func TestPowerFailsAtEachStepOfTheJanitor(t *testing.T) {
	for calls, done := 0, false; !done; calls++ {
		r := newRig(t, Options{JournalFileSize: 2000, JournalFiles: 1, Format: record.Version2, Passive: true})
		q, _ := r.open(1)
		for seq := uint64(0); seq < 90; seq += 3 {
			r.fill(q, seq, 3, 100)
			_, err := q.SetDelivered([]backingqueue.Range{{First: seq, Last: seq}})
			must.Succeed(r.t, err)
			if seq < 45 {
				r.tended()
			}
			r.remove(q, seq+1, seq+2)
		}
		left := calls
		r.fs.Fault(func(memfs.Op) error {
			left--
			if left < 0 {
				return errPower
			}
			return nil
		})
		r.s.UsePacks()
		done = r.s.runJanitor() == nil
		for range 2 {
			r.powerFailure(rand.New(rand.NewPCG(uint64(calls), 1)))
			q, rec := r.open(1)
			for seq := range uint64(90) {
				if e, held, err := q.Get(seq); err != nil || held != (seq%3 == 0) || held != e.Delivered || rec.Damaged {
					t.Fatalf("after %d calls: message %d: held %v, delivered %v, %v, %+v", calls, seq, held, e.Delivered, err, rec)
				}
			}
			r.tended()
		}
		r.stop()
	}
}

func TestConversionNeedsLittleRoom(t *testing.T) {
	onSmallDiskWith(t, record.Version2, func(t *testing.T, r *rig) {
		q, _ := r.open(1)
		r.fillInSteps(q, 200, 100_000)
		r.retireAll()
		r.leave(5 << 20)
		r.tended()
		if b, _ := vfs.ReadFile(r.fs, "data/FORMAT"); len(r.s.packs.Files()) > 0 || !strings.HasPrefix(string(b), "warren messages 1") {
			t.Fatalf("older builds cannot read the store: %q", b)
		}
		r.s.UsePacks()
		r.tended()
		if names := r.files("data/queues"); len(names) > 0 {
			t.Errorf("not converted: %v", names)
		}
		r.restart()
		q, _ = r.open(1)
		r.check(q, 1, 200)
	})
}

// No run of the store is long enough for the scrubber to read all packs.
func TestScrubberResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Options{JournalFileSize: 3 * scrubStep / 2})
		q, _ := r.open(1)
		r.fill(q, 1, 6, scrubStep)
		r.retireAll()
		must.Succeed(r.t, r.fs.FlipBit("data/journal/0000000006.pack", 5000, 1))
		for range 3 {
			r.restart()
			time.Sleep(scrubDelay + 5*scrubPause/2)
		}
		q, _ = r.open(1)
		if lost := positions(q.Lost()); !slices.Equal(lost, []uint64{6}) {
			t.Errorf("lost %v", lost)
		}
	})
}

func TestWorkWaitsForDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := inPacks(t)
		r.restart()
		q, _ := r.open(1)
		r.fs.Fault(func(op memfs.Op) error {
			if op.Kind == memfs.OpOpen || op.Kind == memfs.OpCreate || op.Kind == memfs.OpSyncDir {
				return unix.EMFILE
			}
			return nil
		})
		time.AfterFunc(10*time.Second, func() { r.fs.Fault(nil) })
		r.fill(q, 101, 100, 60)
		q.Sync()
		r.check(q, 1, 200)
		r.tended()
	})
}

func TestFileThatCannotBeOpenedCostsNoMessage(t *testing.T) {
	r := inPacks(t)
	r.restart()
	q, _ := r.open(1)
	r.fs.Fault(func(op memfs.Op) error { return failOn(op, memfs.OpOpen) })
	if _, _, err := q.Get(1); !errors.Is(err, backingqueue.ErrFatal) || len(q.Lost()) > 0 {
		t.Errorf("%v, lost %v", err, q.Lost())
	}
}

// Another program takes whatever is free between two writes.
func TestStartOnADiskThatKeepsFilling(t *testing.T) {
	r, _ := smallDisk(t)
	q, _ := r.open(1)
	r.fill(q, 1, 10, 1000)
	r.stop()
	r.leave(0)
	must.Succeed(r.t, ReleaseReserve(r.fs, "data"))
	r.leave(0)
	must.Succeed(r.t, vfs.ReplaceFile(UsingReserve(r.fs, "data"), "identity", []byte("node")))
	for seq := uint64(1); seq <= 10; seq++ {
		r.leave(0)
		r.start()
		q, _ = r.open(1)
		r.check(q, seq, 10)
		r.remove(q, seq, seq)
		r.stop()
	}
}

func TestQueueThatFillsTheDiskIsSetAsideInParts(t *testing.T) {
	r, _ := smallDisk(t)
	q, _ := r.open(1)
	r.fillInSteps(q, 280, 100_000)
	r.tended()
	must.Succeed(r.t, q.Close())
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := r.s.SetAsideContext(ended, 1, Label{}); !errors.Is(err, context.Canceled) || len(r.files("data/aside")) > 0 {
		t.Fatalf("%v; set aside: %v", err, r.files("data/aside"))
	}
	_, err := r.s.SetAside(1)
	must.Succeed(r.t, err)
	sets, err := r.s.QuarantineSets()
	must.Succeed(r.t, err)
	var last uint64
	for _, set := range sets {
		aside, err := r.s.OpenQuarantineSet(set.Name)
		must.Succeed(r.t, err)
		for e, err := range aside.Messages() {
			last++
			if err != nil || e.Seq != last {
				t.Fatalf("message %d in the place of %d: %v", e.Seq, last, err)
			}
		}
		must.Succeed(r.t, aside.Close())
	}
	if last != 280 || len(r.s.IDs()) > 0 {
		t.Errorf("%d messages were set aside; queues: %v", last, r.s.IDs())
	}
}
