package store

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
)

// copyCountingDisk counts the bytes that the janitor writes to new packs.
type copyCountingDisk struct {
	vfs.FS
	copied *atomic.Int64
}

type copyCountingFile struct {
	vfs.File
	copied *atomic.Int64
}

func (d copyCountingDisk) Create(path string) (vfs.File, error) {
	f, err := d.FS.Create(path)
	if err != nil || !strings.Contains(path, ".pack") {
		return f, err
	}
	return copyCountingFile{f, d.copied}, nil
}

func (f copyCountingFile) WriteAt(b []byte, off int64) (int, error) {
	f.copied.Add(int64(len(b)))
	return f.File.WriteAt(b, off)
}

// fullDisk is a tinyDisk that queues have filled side by side. The queues hold the positions 1 to last, all of them in packs.
type fullDisk struct {
	*rig
	queues []backingqueue.Queue
	last   uint64
	copied *atomic.Int64 // the bytes that were written to new packs since the disk was filled
}

// newFullDisk fills a disk with messages of the given size, and sets the limit so that missing bytes must be freed to reach it.
func newFullDisk(t *testing.T, queues, size int, missing uint64) fullDisk {
	d := fullDisk{rig: tinyDisk(t, 0), copied: &atomic.Int64{}}
	d.o.FS = copyCountingDisk{d.fs, d.copied}
	d.restart()
	d.queues = d.openMany(queues)
	d.last = d.fillTogether(d.queues, size)
	d.retireAll()
	d.leave(5 << 20)
	d.s.SetDiskFreeLimit(d.tended() + missing)
	d.copied.Store(0)
	return d
}

// consume removes the messages of a queue in order, one in each interval, while the node watches the disk.
func (r *rig) consume(q backingqueue.Queue, first, last uint64, interval time.Duration) {
	for seq := first; seq <= last; seq++ {
		r.remove(q, seq, seq)
		r.tended()
		time.Sleep(interval)
		r.tended()
	}
}

func TestPackThatAConsumerIsEmptyingIsNotCopiedForTheAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 5000
		d := newFullDisk(t, 1, size, size)
		aThirdOfAPack := uint64(d.s.o.JournalFileSize / 3 / size)
		d.consume(d.queues[0], 1, aThirdOfAPack, time.Second)
		if copied := d.copied.Load(); copied > 0 {
			t.Errorf("the janitor copied %d bytes while the consumer went on", copied)
		}
		if !d.alarmEnds(10 * time.Second) {
			t.Error("the alarm lasts although the consumer has stopped, and has freed enough")
		}
		d.check(d.queues[0], aThirdOfAPack+1, d.last)
	})
}

func TestPurgeEndsTheAlarmWhileConsumersWorkOnEveryPack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFullDisk(t, 3, 2000, 100_000)
		d.s.work.Lock()
		d.free()
		for seq := uint64(1); seq <= d.last; seq += 20 {
			d.remove(d.queues[1], seq, seq)
		}
		d.remove(d.queues[0], 1, d.last)
		d.s.work.Unlock()
		if !d.alarmEnds(200 * time.Millisecond) {
			t.Errorf("the alarm lasts; %s", d.log)
		}
	})
}

func TestNothingIsCopiedUntilCopyingCanEndTheAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFullDisk(t, 4, 2000, 2<<20) // each queue has about 1.2 MiB
		d.remove(d.queues[0], 1, d.last)
		if d.alarmEnds(time.Minute) || d.copied.Load() > 0 {
			t.Errorf("after the first purge: alarm %v, %d bytes copied", d.alarmed(), d.copied.Load())
		}
		d.remove(d.queues[1], 1, d.last)
		if !d.alarmEnds(2 * alarmSettleTime) {
			t.Error("the alarm lasts after the second purge")
		}
	})
}

// Every journal file has dead bytes from the beginning, and those of all packs together could end the alarm.
func TestFullDiskWithoutConsumersIsNotRewritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFullDisk(t, 1, 1000, 20_000)
		if _, dead, _ := d.s.Size(); dead < 40_000 {
			t.Fatalf("only %d bytes are dead", dead)
		}
		if d.alarmEnds(time.Minute) || d.copied.Load() > 0 {
			t.Errorf("alarm %v, %d bytes copied", d.alarmed(), d.copied.Load())
		}
	})
}

func TestSmallPurgeInTheJournalEndsTheAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Options{JournalFileSize: 4 << 20})
		queues := r.openMany(2)
		r.fill(queues[0], 1, 30, 100_000)
		r.fill(queues[1], 1, 2, 100_000)
		r.flush()
		r.leave(100 << 20)
		r.s.SetDiskFreeLimit(r.tended() + 100_000)
		r.remove(queues[1], 1, 2)
		if !r.alarmEnds(2 * alarmSettleTime) {
			t.Error("the alarm lasts")
		}
	})
}

// The limit is far above the quota, so no purge can reach the limit. The alarm ends all the same once ample room is free below the quota.
func TestQuotaLowersTheRoomThatEndsAnAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 500 << 20
		r := tinyDisk(t, 0)
		r.o.FS = freeBeyondQuota{r.fs, 2 * limit}
		r.restart()
		r.s.SetDiskFreeLimit(limit)
		r.fillTogether(r.openMany(1), 20_000)
		if missing := r.s.space.missing.Load(); missing == 0 || missing > r.s.ampleRoom() {
			t.Errorf("the janitor copies only if it can free %d bytes, and %d would end the alarm", missing, r.s.ampleRoom())
		}
	})
}

// freeBeyondQuota is a disk that reports more free space than it takes, but keeps its size, and thereby its small reserve.
type freeBeyondQuota struct {
	vfs.FS
	hidden uint64
}

func (d freeBeyondQuota) Space(path string) (vfs.Space, error) {
	sp, err := d.FS.Space(path)
	sp.Free += d.hidden
	return sp, err
}
