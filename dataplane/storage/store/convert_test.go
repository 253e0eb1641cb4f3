package store

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/segment"
	"warren/metadata/base/must"
)

// oldStore describes a store in the layout of segments, with two queues that have the same positions.
type oldStore struct {
	format      int // of the records
	fileSize    int64
	messages    uint64 // written to each queue, from position 0 on
	messageSize int
	alive       func(seq uint64) bool
}

var oldQueues = []backingqueue.ID{1, 2}

// onFullDisk writes the store, and opens it again on a disk that has no free byte. Only the store's reserve can give room.
func (o oldStore) onFullDisk(t *testing.T, passive bool) *rig {
	r := &rig{t: t, fs: memfs.New(), log: &logBuffer{}}
	r.fs.Limit(64 << 20)
	r.o = Options{Dir: "data", FS: r.fs, Format: o.format, JournalFileSize: o.fileSize, Budget: 1 << 20, Passive: true}
	r.start()
	for _, id := range oldQueues {
		q, _ := r.open(id)
		var dead []backingqueue.Range
		for seq := range o.messages {
			r.fill(q, seq, 1, o.messageSize)
			if !o.alive(seq) {
				dead = backingqueue.JoinRanges(dead, backingqueue.Range{First: seq, Last: seq})
			}
		}
		r.retireAll()
		_, err := q.Remove(dead)
		must.Succeed(r.t, err)
	}
	r.stop()
	r.leave(0)
	r.o.Passive = passive
	r.start()
	r.leave(0)
	return r
}

// check opens the queues, and reads all their messages.
func (o oldStore) check(r *rig, when string) {
	r.t.Helper()
	for _, id := range oldQueues {
		q, rec := r.open(id)
		for seq := range o.messages {
			e, held, err := q.Get(seq)
			intact := !held || len(e.Message.Body) == o.messageSize && e.Message.Body[0] == byte(seq)
			if err != nil || held != o.alive(seq) || !intact || rec.Damaged {
				r.t.Fatalf("%s: queue %d, message %d: held %v, intact %v, %v, %+v", when, id, seq, held, intact, err, rec)
			}
		}
		must.Succeed(r.t, q.Close())
	}
}

// convert allows packs, and gives the janitor the time to borrow the reserve. It returns the number of segments that are left.
func (r *rig) convert() int {
	r.s.UsePacks()
	for range 3 {
		r.tended()
		time.Sleep(loanDelay)
	}
	r.tended()
	return r.segments()
}

func (r *rig) segments() (n int) {
	for _, q := range r.s.all() {
		n += len(q.segs.Files())
	}
	return n
}

func (r *rig) layout() int {
	b, err := vfs.ReadFile(r.fs, "data/FORMAT")
	must.Succeed(r.t, err)
	version, _, _ := parseFormat(b)
	return version
}

func TestFullStoreWithSegmentsIsConverted(t *testing.T) {
	for name, c := range map[string]struct {
		fileSize int64
		alive    func(seq uint64) bool
	}{
		"some segments are dead":             {mib, func(seq uint64) bool { return seq >= 100 }},
		"a fifth of each segment is alive":   {mib, func(seq uint64) bool { return seq%5 == 0 }},
		"half of each segment is alive":      {mib, func(seq uint64) bool { return seq%2 == 0 }},
		"only the newer segments are sparse": {mib, func(seq uint64) bool { return seq < 50 || seq%5 == 0 }},
		"each segment exceeds the reserve":   {8 * mib, func(seq uint64) bool { return seq%5 == 0 }},
		"only one segment's copy has room":   {16 * mib, func(seq uint64) bool { return seq%5 == 0 }},
	} {
		for _, format := range []int{record.Version1, record.Version2} {
			t.Run(fmt.Sprint(name, ", format ", format), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					old := oldStore{format: format, fileSize: c.fileSize, messages: 190, messageSize: 40_000, alive: c.alive}
					r := old.onFullDisk(t, false)
					old.check(r, "before the conversion")
					if left, free := r.convert(), r.free(); left > 0 || r.layout() != layoutPacks || free < 2*reserveLeast {
						t.Errorf("%d segments are left, the layout is %d, and %d bytes are free", left, r.layout(), free)
					}
					old.check(r, "after the conversion")
					r.restart()
					old.check(r, "after a restart")
				})
			})
		}
	}
}

// A copy of these segments would free next to nothing, so the conversion must not spend the reserve on it.
func TestFullStoreWithLiveSegmentsIsConvertedAsItIsConsumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := oldStore{format: record.Version2, fileSize: mib, messages: 190, messageSize: 40_000}
		old.alive = func(seq uint64) bool { return seq%10 != 0 }
		r := old.onFullDisk(t, false)
		before := r.segments()
		if left, reserve := r.convert(), sizeOf(r.fs, r.s.dir(reserveFile)); left != before || reserve < reserveLeast/8*7 {
			t.Errorf("%d of %d segments are left, and %d bytes of the reserve", left, before, reserve)
		}
		old.check(r, "on the full disk")
		for _, id := range oldQueues {
			q, _ := r.open(id)
			r.remove(q, 0, 99)
			must.Succeed(r.t, q.Close())
		}
		old.alive = func(seq uint64) bool { return seq >= 100 && seq%10 != 0 }
		if left := r.convert(); left > 0 {
			t.Errorf("%d segments are left", left)
		}
		r.restart()
		old.check(r, "after the conversion")
	})
}

// A node opens its store before it knows whether its cluster allows packs. Until then, the release that wrote the store must be able to
// open it again.
func TestFullStoreKeepsItsLayoutUntilPacksAreAllowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := oldStore{format: record.Version1, fileSize: mib, messages: 190, messageSize: 40_000}
		old.alive = func(seq uint64) bool { return seq >= 100 && seq%5 == 0 }
		r := old.onFullDisk(t, false)
		for range 2 {
			time.Sleep(time.Minute)
			must.Succeed(r.t, r.s.runJanitor())
			packs := strings.Contains(fmt.Sprint(r.files("data/journal")), ".pack")
			if r.layout() != layoutSegments || r.s.version() != record.Version1 || packs {
				t.Fatalf("layout %d, format %d, files %v", r.layout(), r.s.version(), r.files("data/journal"))
			}
			old.check(r, "without packs")
			r.restart()
		}
		if left := r.convert(); left > 0 {
			t.Errorf("%d segments are left", left)
		}
		old.check(r, "with packs")
	})
}

func TestPowerFailsAtEachStepOfAConversionOnAFullDisk(t *testing.T) {
	old := oldStore{format: record.Version2, fileSize: 20_000, messages: 16, messageSize: 4000}
	old.alive = func(seq uint64) bool { return seq >= 4 && seq%4 == 0 }
	for calls, done := 0, false; !done && !t.Failed(); calls++ {
		synctest.Test(t, func(t *testing.T) {
			r := old.onFullDisk(t, true)
			var made atomic.Int64
			r.fs.Fault(func(memfs.Op) error {
				if made.Add(1) > int64(calls) {
					return errPower
				}
				return nil
			})
			r.s.UsePacks()
			err := r.s.runJanitor()
			if noRoom(err) {
				time.Sleep(loanDelay)
				err = r.s.runJanitor()
			}
			if done = err == nil; done && r.segments() > 0 || !done && made.Load() <= int64(calls) {
				t.Fatalf("without a power failure, %d segments are left: %v", r.segments(), err)
			}
			when := fmt.Sprint("power failure after ", calls, " calls")
			r.powerFailure(rand.New(rand.NewPCG(uint64(calls), 1)))
			old.check(r, when)
			if left := r.convert(); left > 0 {
				t.Errorf("%s: %d segments are left", when, left)
			}
			r.restart()
			old.check(r, when)
		})
	}
}

func TestSavedStoreWithRewrittenSegmentsIsConverted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := savedSegments(t)
		check := func(when string) {
			for _, id := range oldQueues {
				q, rec := r.open(id)
				for seq := uint64(1); seq <= 60; seq++ {
					want := seq <= 22 && seq != 3 && seq != 5 && seq != 9 && (seq != 6 || id == 2)
					e, held, err := q.Get(seq)
					if err != nil || rec.Damaged || held != want || e.Delivered != (seq == 2 || seq == 22) || held && e.Message.Body[0] != byte(seq) {
						t.Fatalf("%s: queue %d, message %d: held %v, %+v, %v, %+v", when, id, seq, held, e, err, rec)
					}
				}
				must.Succeed(r.t, q.Close())
			}
		}
		check("before the conversion")
		if before, left := r.segments(), r.convert(); before != 4 || left > 0 {
			t.Errorf("%d of %d segments are left", left, before)
		}
		r.restart()
		check("after the conversion")
	})
}

func TestConversionMeetsADamagedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := segmented(t)
		r.restart() // or the message would still be in memory
		var told atomic.Bool
		q, _, err := r.s.Open(1, backingqueue.Options{Durable: true, OnDamage: func() { told.Store(true) }})
		must.Succeed(r.t, err)
		r.flip("data/queues/1/0000000001.segment", uint64(segment.IDBit|1), 1, 4)
		if left := r.convert(); left > 0 || !told.Load() {
			t.Errorf("%d segments are left; the queue was told: %v", left, told.Load())
		}
		r.check(q, 1, 100, 4)
	})
}

// The start cannot retire the damaged file, because packs are not allowed yet.
func TestDamagedJournalOfAStoreWithSegmentsIsRetiredWithTheConversion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Options{Format: record.Version2})
		q, _ := r.open(1)
		r.fill(q, 1, 10, 60)
		r.stop()
		r.flip(firstJournal, 1, 1, 4)
		r.start()
		r.convert()
		r.restart()
		q, _ = r.open(1)
		r.check(q, 1, 10, 4)
		if n := strings.Count(r.log.String(), `msg="a journal file`); n != 1 {
			t.Errorf("the damage was met %d times", n)
		}
	})
}
