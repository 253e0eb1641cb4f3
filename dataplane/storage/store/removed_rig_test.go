package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/removed"
	"warren/metadata/base/clock"
	"warren/metadata/base/must"
)

const testMessageSize = 4 << 10

// shelfRig is a store that keeps removed messages.
type shelfRig struct {
	*rig
	low     *atomic.Int32
	bytes   int64
	forgets atomic.Pointer[[]removed.Forget]
	queues  map[backingqueue.ID]backingqueue.Queue
}

func withShelf(t *testing.T, diskBytes int64, test func(r *shelfRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &shelfRig{bytes: 1 << 30}
		r.rig, r.low = smallDisk(t)
		r.fs.Limit(diskBytes)
		r.o.JournalFileSize, r.o.OnFatal = 1<<20, nil
		r.forgets.Store(new([]removed.Forget))
		r.reopen()
		test(r)
	})
}

func evenNow() clock.Even { return clock.Even(time.Now().UnixMilli()) }

// begin has the store that was just opened keep removed messages.
func (r *shelfRig) begin() {
	r.queues = map[backingqueue.ID]backingqueue.Queue{}
	r.s.SetDiskFreeLimit(8 << 20)
	r.free()
	r.s.KeepRemoved(removed.Settings{
		Time: time.Hour, Bytes: r.bytes, Exists: func(backingqueue.ID) bool { return true },
		Now: func() (clock.Even, bool) { return evenNow(), true },
		Forgets: func(after uint64) []removed.Forget {
			return slices.DeleteFunc(slices.Clone(*r.forgets.Load()), func(f removed.Forget) bool { return f.Number <= after })
		},
	}, evenNow())
	synctest.Wait()
}

func (r *shelfRig) reopen() {
	r.restart()
	r.begin()
}

func (r *shelfRig) powerFailure(seed uint64) {
	r.fs.Fault(func(memfs.Op) error { return unix.EIO })
	_ = r.s.Close()
	r.fs.Crash(rand.New(rand.NewPCG(seed, 0)))
	r.fs.Fault(nil)
	r.start()
	r.begin()
}

func (r *shelfRig) queue(id backingqueue.ID) backingqueue.Queue {
	if r.queues[id] == nil {
		r.queues[id], _ = r.open(id)
		r.queues[id].NoteKeeping(backingqueue.Keeping{
			Keep: backingqueue.KeepUnconsumed, At: evenNow(), FromStart: r.queues[id].Stats().NextSeq <= 1, Resumed: true,
		})
	}
	return r.queues[id]
}

func shelfBody(id backingqueue.ID, seq uint64) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "<%03d/%010d>", id, seq), testMessageSize/16)
}

// publish appends so many messages to each of the queues in turn.
func (r *shelfRig) publish(count int, ids ...backingqueue.ID) {
	r.t.Helper()
	for i := range count {
		for _, id := range ids {
			e := testEntry(max(r.queue(id).Stats().NextSeq, 1), 0)
			e.Message.Body = shelfBody(id, e.Seq)
			_, err := r.queue(id).Append(e)
			must.Succeed(r.t, err)
		}
		if i%20 == 19 {
			r.flush()
			r.free()
			synctest.Wait()
		}
	}
	r.flush()
}

// remove empties a queue. A cause of 0 keeps nothing.
func (r *shelfRig) remove(id backingqueue.ID, cause backingqueue.Cause) {
	r.t.Helper()
	all, q := []backingqueue.Range{{First: 0, Last: 1 << 40}}, r.queue(id)
	var err error
	if cause == 0 {
		_, err = q.Remove(all)
	} else {
		_, err = q.RemoveAndKeep(all, backingqueue.Removal{
			VHost: "/", Name: fmt.Sprint("q", id), Cause: cause, At: evenNow(), EpochOf: func(uint64) uint64 { return 1 },
		})
	}
	must.Succeed(r.t, err)
	r.flush()
}

// traffic sends so many MiB through a queue whose messages are consumed, so that the store leaves its older files.
func (r *shelfRig) traffic(mebibytes int) {
	for range mebibytes {
		r.publish(256, 99)
		r.remove(99, 0)
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(3 * time.Second)
}

// found returns the positions of a queue's removed messages, page by page, and checks their contents.
func (r *shelfRig) found(id backingqueue.ID, causes backingqueue.Causes) (seqs []uint64) {
	r.t.Helper()
	const limit = 100
	for after, more := (removed.Position{}), true; more; {
		must.Succeed(r.t, r.s.Removed().View(func(v *removed.View) error {
			page, err := v.List(removed.Filter{Queue: id, Causes: causes, When: removed.Interval{Until: removed.Forever}}, after, limit)
			for i, m := range page {
				e, err := v.Read(page[i:])
				if err != nil || !bytes.Equal(e.Message.Body, shelfBody(id, m.Seq)) || m.BodySize != testMessageSize {
					r.t.Fatalf("message %d of queue %d is %.40q: %v", m.Seq, id, e.Message.Body, err)
				}
				seqs, after = append(seqs, m.Seq), m.Position
			}
			more = len(page) == limit
			return err
		}))
	}
	return seqs
}

func (r *shelfRig) wantFound(when string, id backingqueue.ID, first, last uint64) {
	r.t.Helper()
	seqs := r.found(id, backingqueue.AnyCause)
	if len(seqs) != int(last+1-first) || len(seqs) > 0 && (seqs[0] != first || seqs[len(seqs)-1] != last) {
		r.t.Errorf("%s, queue %d has %d removed messages, want %d to %d; log: %s", when, id, len(seqs), first, last, r.log)
	}
}

// knows reports whether the node vouches for a queue's removals at a time.
func (r *shelfRig) knows(id backingqueue.ID, cause backingqueue.Cause, at clock.Even) (known bool) {
	must.Succeed(r.t, r.s.Removed().View(func(v *removed.View) error {
		known = slices.ContainsFunc(v.Coverage(id, backingqueue.CausesOf(cause)).Known(), removed.Interval{From: at, Until: at}.Overlaps)
		return nil
	}))
	return known
}

// shelfFiles returns the paths of all files of the shelf.
func (r *shelfRig) shelfFiles() (paths []string) {
	for _, name := range r.files("data/removed") {
		paths = append(paths, "data/removed/"+name)
	}
	for _, name := range r.files("data/journal") {
		if strings.Contains(name, journal.ShelvedSuffix) {
			paths = append(paths, "data/journal/"+name)
		}
	}
	return paths
}

func (r *shelfRig) shelfHas(text string) bool {
	return slices.ContainsFunc(r.shelfFiles(), func(path string) bool {
		content, err := vfs.ReadFile(r.fs, path)
		return err == nil && bytes.Contains(content, []byte(text))
	})
}
