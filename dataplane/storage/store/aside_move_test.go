package store

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
)

// quarantined returns the positions in all sets, oldest set first.
func (r *rig) quarantined() (seqs []uint64) {
	r.t.Helper()
	sets, err := r.s.QuarantineSets()
	must.Succeed(r.t, err)
	for _, set := range sets {
		a := r.aside(set.Name)
		if len(a.Damage) > 0 {
			r.t.Errorf("set %s is damaged: %v", set.Name, a.Damage)
		}
		seqs = append(seqs, seqsOf(r.t, a)...)
		must.Succeed(r.t, a.Close())
	}
	return seqs
}

// The disk is close to its alarm, and the queue shares every pack with another one.
func TestQuarantineTakesNoRoomAndRaisesNoAlarm(t *testing.T) {
	for name, setAside := range map[string]func(r *rig, q backingqueue.Queue, last uint64) error{
		"a queue": func(r *rig, q backingqueue.Queue, _ uint64) error {
			must.Succeed(r.t, q.Close())
			_, err := r.s.SetAside(1)
			return err
		},
		"a part": func(r *rig, q backingqueue.Queue, last uint64) error {
			_, err := r.s.SetPartAside(1, Label{}, q.(*handle).readable(r.t.Context()))
			r.remove(q, 1, last)
			r.check(q, 1, 0)
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := tinyDisk(t, 0)
			disk := &beforeSyncs{FS: r.fs}
			r.o.FS = disk
			r.restart()
			queues := r.openMany(3)
			last := r.fillTogether(queues, 10_000)
			r.retireAll()
			r.tended()
			r.leave(5 << 20)
			r.s.SetDiskFreeLimit(r.tended() - 100_000) // less than a file
			disk.set(func() {
				if r.alarmed() {
					t.Errorf("%s: there is an alarm", name)
				}
			})
			must.Succeed(r.t, setAside(r, queues[0], last))
			disk.set(nil)
			if sets, _ := r.s.QuarantineSets(); len(sets) != 1 || sets[0].Messages != int(last) || !slices.Equal(r.quarantined(), run(1, last)) {
				t.Errorf("%s: the quarantine of %d messages has %+v", name, last, sets)
			}
			r.check(queues[1], 1, last)
		})
	}
}

// Another program has taken the disk and the reserve, so that not even one step has room.
func TestDeletedQueueWaitsForRoomInItsSet(t *testing.T) {
	for _, deleteSet := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := tinyDisk(t, 0)
			q, _ := r.open(1)
			last := r.fillTogether([]backingqueue.Queue{q}, 10_000)
			r.retireAll()
			must.Succeed(r.t, q.Close())
			for sizeOf(r.fs, "data/"+reserveFile) > 100_000 {
				r.s.releaseReserve()
			}
			r.leave(0)
			done := make(chan error, 1)
			go func() {
				_, err := r.s.SetDeletedAside(t.Context(), 1, Label{})
				done <- err
			}()
			time.Sleep(time.Minute)
			sets, err := r.s.QuarantineSets()
			if err != nil || len(done) > 0 || len(sets) != 1 || sets[0].Messages != int(last) {
				t.Fatalf("the quarantine of %d messages has %+v, %v", last, sets, err)
			}
			if _, err := r.s.OpenQuarantineSet(sets[0].Name); !errors.Is(err, backingqueue.ErrOpen) {
				t.Errorf("opening a set that is not complete: %v", err)
			}
			want := run(1, last)
			if deleteSet {
				must.Succeed(r.t, r.fs.RemoveAll(sets[0].Path))
				want = nil
			} else {
				r.leave(3 << 20)
			}
			must.Succeed(r.t, <-done)
			if got := r.quarantined(); !slices.Equal(got, want) || len(r.s.IDs()) > 0 {
				t.Errorf("set deleted: %v; %d messages are in quarantine, and %d bytes are free", deleteSet, len(got), r.free())
			}
			r.tended()
			if len(r.s.packs.Files()) > 0 {
				t.Errorf("set deleted: %v; packs are left", deleteSet)
			}
		})
	}
}

// Ten backlogs share every pack of a nearly full disk. Nine of the queues are deleted.
func TestDeletedQueuesShareTheCopiesOfTheirPacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFullDisk(t, 10, 2000, 0)
		d.s.SetDiskFreeLimit(d.free() - 100_000)
		live, _, _ := d.s.Size()
		deleted := d.queues[1:]
		done := make(chan error, len(deleted))
		d.s.work.Lock() // the moves wait for the lock, so that they are under way together
		for i, q := range deleted {
			must.Succeed(d.t, q.Close())
			go func() {
				_, err := d.s.SetDeletedAside(t.Context(), backingqueue.ID(i+2), Label{})
				done <- err
			}()
		}
		synctest.Wait()
		d.s.work.Unlock()
		for range deleted {
			must.Succeed(d.t, <-done)
		}
		if copied := d.copied.Load(); copied > live/2 {
			t.Errorf("%d bytes were copied to new packs, and all queues together had %d", copied, live)
		}
		if got, want := d.quarantined(), slices.Repeat(run(1, d.last), len(deleted)); !slices.Equal(got, want) {
			t.Errorf("the sets have %d messages, want %d", len(got), len(want))
		}
		d.check(d.queues[0], 1, d.last)
	})
}

// beforeSyncs is a disk that calls a function before the syncs of the directories that a move changes.
type beforeSyncs struct {
	vfs.FS
	call atomic.Pointer[func()]
}

func (d *beforeSyncs) set(call func()) { d.call.Store(&call) }

func (d *beforeSyncs) SyncDir(path string) error {
	call := d.call.Load()
	isOfMove := strings.Contains(path, "/aside") || strings.HasSuffix(path, "/digests")
	if isOfMove && call != nil && *call != nil {
		(*call)()
	}
	return d.FS.SyncDir(path)
}
