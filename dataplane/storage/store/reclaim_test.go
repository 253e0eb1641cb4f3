package store

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
)

// underQuota is a disk that reports so many bytes as free beyond what it takes.
type underQuota struct {
	vfs.FS
	hidden uint64
}

func (d underQuota) Space(path string) (vfs.Space, error) {
	sp, err := d.FS.Space(path)
	return vfs.Space{Free: sp.Free + d.hidden, Total: sp.Total + d.hidden}, err
}

// alarmed judges the disk as a node does.
func (r *rig) alarmed() bool {
	r.t.Helper()
	u, err := r.s.Usage()
	must.Succeed(r.t, err)
	return u.Free < max(u.MinFree, uint64(r.s.space.low.Load()))
}

// alarmEnds looks at the disk as often as a node does, for so much simulated time at most.
func (r *rig) alarmEnds(within time.Duration) bool {
	r.t.Helper()
	for end := time.Now().Add(within); r.alarmed(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// tinyDisk is a store on a disk of 12 MiB, with files of 256 KiB. Its alarm is at 4 MiB.
func tinyDisk(t *testing.T, hidden uint64) *rig {
	r := newRig(t, Options{JournalFileSize: 256 << 10, Budget: 1 << 20})
	r.fs.Limit(12 << 20)
	r.o.FS = underQuota{r.fs, hidden}
	r.stop()
	must.Succeed(r.t, r.fs.RemoveAll("data")) // it has the reserve of a large disk
	r.start()
	return r
}

func (r *rig) openMany(n int) (queues []backingqueue.Queue) {
	for id := range backingqueue.ID(n) {
		q, _ := r.open(id + 1)
		queues = append(queues, q)
	}
	return queues
}

// fillTogether gives the queues a message each in turn until there is an alarm, and returns how many each has got.
func (r *rig) fillTogether(queues []backingqueue.Queue, size int) (rounds uint64) {
	r.t.Helper()
	for !r.alarmed() {
		rounds++
		for _, q := range queues {
			r.fill(q, q.Stats().LastSeq+1, 1, size)
		}
		r.flush()
	}
	return rounds
}

func TestPurgeOfOneAmongManyBacklogsEndsTheAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := tinyDisk(t, 0)
		queues := r.openMany(10)
		last := r.fillTogether(queues, 2000)
		r.tended()
		r.s.work.Lock()
		r.s.SetDiskFreeLimit(r.free() + 100_000)
		purged := queues[0].Stats().Stored
		r.remove(queues[0], 1, last)
		if u, _ := r.s.Usage(); int64(u.Reclaimable) < purged*9/10 {
			t.Errorf("%d bytes are to come back after a purge of %d", u.Reclaimable, purged)
		}
		before := r.s.packs.Next()
		r.s.work.Unlock()
		if r.tended() < uint64(r.s.space.low.Load()) {
			t.Fatalf("the free space stays below the limit; %s", r.log)
		}
		if !r.alarmEnds(alarmSettleTime) { // the purge is too small for the margin
			t.Fatalf("the alarm lasts; %s", r.log)
		}
		if copied := r.s.packs.Next() - before; copied > 6 { // each gives about 25 kB back
			t.Errorf("%d packs were written", copied)
		}
		for _, q := range queues[1:] {
			r.check(q, 1, last)
		}
	})
}

func TestQuotaThatTheDiskDoesNotReport(t *testing.T) {
	for name, cure := range map[string]func(r *rig, q backingqueue.Queue, last uint64){
		"a purge":        func(r *rig, q backingqueue.Queue, last uint64) { r.remove(q, 1, last) },
		"a higher quota": func(r *rig, _ backingqueue.Queue, _ uint64) { r.fs.Limit(20 << 20) },
	} {
		synctest.Test(t, func(t *testing.T) {
			r := tinyDisk(t, 100<<20)
			q, _ := r.open(1)
			last := r.fillTogether([]backingqueue.Queue{q}, 20_000)
			if r.alarmEnds(2 * probeEvery) {
				t.Fatalf("%s: the alarm has ended by itself", name)
			}
			if n := strings.Count(r.log.String(), "refuses writes although"); n != 1 {
				t.Errorf("%s: the quota was logged %d times", name, n)
			}
			if err := q.Admit(testEntry(last+1, 20_000)); !errors.Is(err, backingqueue.ErrFull) {
				t.Errorf("%s: a message beyond the quota: %v", name, err)
			}
			if left := sizeOf(r.fs, "data/"+reserveFile); left < r.s.space.floor*9/10 {
				t.Errorf("%s: %d bytes of the reserve are left", name, left)
			}
			cure(r, q, last)
			if !r.alarmEnds(2 * probeEvery) {
				t.Fatalf("%s: the alarm lasts; %s", name, r.log)
			}
			if size := sizeOf(r.fs, "data/"+reserveFile); size != r.s.space.floor {
				t.Errorf("%s: the reserve has %d bytes", name, size)
			}
			r.fill(q, last+1, 20, 20_000)
			r.flush()
		})
	}
}

func TestReserveThatTakesNoBlocksIsLogged(t *testing.T) {
	r := newRig(t, Options{})
	r.fs.Fault(func(op memfs.Op) error {
		if op.Kind == memfs.OpAllocate {
			return errors.ErrUnsupported
		}
		return nil
	})
	r.restart()
	r.tended()
	if n := strings.Count(r.log.String(), "cannot reserve disk space"); n != 1 || sizeOf(r.fs, "data/"+reserveFile) != 0 {
		t.Errorf("logged %d times, and the reserve seems to have %d bytes", n, sizeOf(r.fs, "data/"+reserveFile))
	}
}
