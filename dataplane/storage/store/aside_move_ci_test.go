//go:build ci

package store

import (
	"math/rand/v2"
	"slices"
	"testing"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
)

// failAfter has the power fail after so many more calls to the disk.
func (r *rig) failAfter(calls int) {
	r.fs.Fault(func(memfs.Op) error {
		calls--
		if calls < 0 {
			return errPower
		}
		return nil
	})
}

// sharedPacks is a store in an alarm, whose two queues have the positions 1 to last in the same packs and journal files.
func sharedPacks(t *testing.T) (r *rig, queues []backingqueue.Queue, last uint64) {
	const messages, size = 12, 20_000
	r = newRig(t, Options{JournalFileSize: 8 * size, JournalFiles: 1, Passive: true})
	r.fs.Limit(40 << 20)
	r.stop()
	must.Succeed(r.t, r.fs.RemoveAll("data")) // it has the reserve of a large disk
	r.start()
	r.s.UsePacks()
	queues = r.openMany(2)
	for seq := uint64(1); seq <= messages; seq++ {
		r.fill(queues[0], seq, 1, size)
		r.fill(queues[1], seq, 1, size)
		r.tended()
	}
	r.leave(1 << 20)
	return r, queues, messages
}

// The power fails at each call to the disk while a queue is moved into quarantine. Every message is then in the queue or in a set, and a
// queue that has given some up does not pass for whole.
func TestPowerFailsAtEachStepOfAQuarantine(t *testing.T) {
	for calls, done := 0, false; !done; calls++ {
		r, queues, last := sharedPacks(t)
		must.Succeed(r.t, queues[0].Close())
		r.failAfter(calls)
		_, err := r.s.SetDeletedAside(t.Context(), 1, Label{})
		done = err == nil
		r.powerFailure(rand.New(rand.NewPCG(uint64(calls), 2)))
		r.leave(10 << 20)
		found := r.quarantined()
		q, rec := r.open(1)
		for seq, ok := q.Next(0); ok; seq, ok = q.Next(seq + 1) {
			found = append(found, seq)
		}
		slices.Sort(found)
		lacksSome := rec.Found && q.Stats().Messages < int(last)
		if !slices.Equal(slices.Compact(found), run(1, last)) || lacksSome != rec.Damaged {
			t.Fatalf("after %d calls: found %v; %+v", calls, found, rec)
		}
		other, _ := r.open(2)
		r.check(other, 1, last)
		r.stop()
	}
}

// The power fails at each call to the disk while the janitor copies packs that are mostly alive, and probes a quota.
func TestPowerFailsAtEachStepOfAnAlarm(t *testing.T) {
	for calls, done := 0, false; !done; calls++ {
		r, queues, last := sharedPacks(t)
		for seq := uint64(1); seq <= last; seq += 4 {
			r.remove(queues[0], seq, seq)
		}
		r.s.space.quota.known, r.s.space.quota.bytes = true, r.s.ownSize()
		r.free()
		r.leave(4<<20 - 10_000)
		r.flush()
		before := r.s.packs.Next()
		r.failAfter(calls)
		done = r.s.runJanitor() == nil
		if done && r.s.packs.Next() == before {
			t.Fatal("nothing was copied")
		}
		r.powerFailure(rand.New(rand.NewPCG(uint64(calls), 3)))
		q, rec := r.open(1)
		for seq := uint64(1); seq <= last; seq++ {
			if _, held, err := q.Get(seq); err != nil || held == (seq%4 == 1) || rec.Damaged {
				t.Fatalf("after %d calls: message %d: held %v, %v, %+v", calls, seq, held, err, rec)
			}
		}
		other, _ := r.open(2)
		r.check(other, 1, last)
		if slices.Contains(r.files("data/journal"), "probe.dropped") {
			t.Fatalf("after %d calls: the probe stays", calls)
		}
		r.stop()
	}
}
