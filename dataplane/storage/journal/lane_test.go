package journal

import (
	"bytes"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// numbered puts the entries 1, 2, … of one queue.
type numbered struct {
	*Stream
	queue backingqueue.ID
	sizes []int
}

func (n *numbered) put(j *Journal, size int) (Pos, error) {
	n.sizes = append(n.sizes, size)
	seq := uint64(len(n.sizes))
	head := record.AppendEntry(record.Head(nil, record.TypeAppend, n.queue, seq), &backingqueue.Entry{Seq: seq})
	defer j.Sync()
	return j.Put(n.Stream, seq, head, bytes.Repeat([]byte{byte(seq)}, size), true)
}

// check wants a beginning of what was put, with all that was durable.
func (n *numbered) check(t *testing.T, fsys vfs.FS) {
	t.Helper()
	found := uint64(0)
	err := testJournal(t, fsys, 0, func(_ Pos, p []byte) error {
		r, err := record.Decode(p)
		if err != nil || r.Queue != n.queue {
			return err
		}
		found++
		if r.Number != found || bytes.Count(r.Entry.Message.Body, []byte{byte(found)}) != n.sizes[found-1] {
			t.Errorf("queue %d: record %d has the number %d and %d bytes", n.queue, found, r.Number, len(r.Entry.Message.Body))
		}
		return nil
	}).Close()
	if err != nil || found < n.Durable() {
		t.Fatalf("queue %d: %d entries were durable, %d are left: %v", n.queue, n.Durable(), found, err)
	}
}

// laneJournal is not started yet; entries of a buffer's size are large.
func laneJournal(t *testing.T, fsys vfs.FS) (j *Journal, large, small *numbered) {
	t.Helper()
	if err := errors.Join(fsys.MkdirAll("j"), fsys.MkdirAll("d"), fsys.SyncDir(".")); err != nil {
		t.Fatal(err)
	}
	o := Options{FS: fsys, Dir: "j", Digests: "d", FileSize: 16 << 10, LargeEntrySize: vfs.BufferSize, Log: slog.New(slog.DiscardHandler)}
	j, _, err := Load(o, visit(nil))
	if err != nil {
		t.Fatal(err)
	}
	return j, &numbered{Stream: NewStream(nil), queue: 1}, &numbered{Stream: NewStream(nil), queue: 2}
}

func writesLane(op memfs.Op) bool {
	return op.Kind == memfs.OpWrite && strings.HasSuffix(op.Path, droppedSuffix)
}

func TestSmallEntriesPassALargeOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, next := memfs.New(), make(chan struct{})
		j, large, small := laneJournal(t, fsys)
		fsys.Fault(func(op memfs.Op) error {
			if writesLane(op) {
				<-next
			}
			return nil
		})
		j.Start()
		pos, _ := large.put(j, 4*vfs.BufferSize)
		synctest.Wait()
		for i := range uint64(4) {
			_, _ = large.put(j, 10)
			_, _ = small.put(j, 10)
			next <- struct{}{}
			synctest.Wait()
			if small.Durable() != i+1 || large.Durable() != 0 {
				t.Fatalf("step %d: %d small entries and %d of the lane are durable", i, small.Durable(), large.Durable())
			}
			if j.IsDurable(pos.File, pos.Off) || len(j.ClosedFiles()) > 0 || j.Pending() < int64(3-i)*vfs.BufferSize {
				t.Fatalf("step %d: the lane counts as written: %+v, %d bytes pending", i, j.ClosedFiles(), j.Pending())
			}
		}
		close(next)
		if err := j.Flush(); err != nil || large.Durable() != 5 || !j.IsDurable(pos.File, pos.Off) || j.Pending() != 0 {
			t.Fatalf("after Flush: %v, %d entries are durable, %d bytes pending", err, large.Durable(), j.Pending())
		}
		_ = j.Close()
		large.check(t, fsys)
	})
}

// The power fails at each operation in turn.
func TestPowerFailsDuringLanes(t *testing.T) {
	for at, failed := 1, true; failed; at++ {
		fsys := memfs.New()
		j, large, small := laneJournal(t, fsys)
		left := at
		fsys.Fault(func(memfs.Op) error {
			left--
			if left < 0 {
				return unix.EIO
			}
			return nil
		})
		for _, size := range []int{10, vfs.BufferSize, 20 << 10, 10, 10} { // the last two need a second lane
			_, _ = large.put(j, size)
			_, _ = small.put(j, 10)
		}
		j.Start()
		_ = j.Flush()
		_, _ = large.put(j, 10)
		failed = j.Close() != nil
		fsys.Fault(nil)
		fsys.Crash(rand.New(rand.NewPCG(uint64(at), 1)))
		large.check(t, fsys)
		small.check(t, fsys)
	}
}

// A queue that is opened again while its lane waits for room must not overtake it.
func TestLaneOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.New()
		j, large, _ := laneJournal(t, fsys)
		var room atomic.Int64
		fsys.Fault(func(op memfs.Op) error {
			if writesLane(op) && op.Off >= room.Load() {
				return unix.ENOSPC
			}
			return nil
		})
		j.Start()
		_, _ = large.put(j, 3*vfs.BufferSize)
		if err := j.Flush(); !errors.Is(err, backingqueue.ErrFull) {
			t.Fatal(err)
		}
		large.Stream = j.ReopenStream(large.Stream, nil)
		_ = j.Touch(large.Stream, 1)
		for durable, buffers := range []int64{2, 4} {
			room.Store(buffers * vfs.BufferSize)
			time.Sleep(2 * diskFullRetryInterval)
			if large.Durable() != uint64(durable) {
				t.Errorf("with room for %d buffers, %d changes are durable", buffers, large.Durable())
			}
		}
		_ = j.Close()
		large.check(t, fsys)
	})
}

// A lane begins two files at once. If a power failure kept only the second name, the first file would count as lost.
func TestNamesAreDurableInOrder(t *testing.T) {
	fsys, unsynced := memfs.New(), ""
	j, large, _ := laneJournal(t, fsys)
	fsys.Fault(func(op memfs.Op) error {
		if op.Kind == memfs.OpSyncDir && op.Path == "j" {
			unsynced = ""
		} else if op.Kind == memfs.OpCreate && strings.HasSuffix(op.Path, suffix) {
			if unsynced != "" {
				t.Errorf("%s is begun before the name %s is durable", op.Path, unsynced)
			}
			unsynced = op.Path
		}
		return nil
	})
	j.Start()
	_, _ = large.put(j, vfs.BufferSize)
	_ = j.Close()
}

// The process ends just after a lane got its name. What the next one finds, it takes for durable.
func TestFoundLaneIsDurable(t *testing.T) {
	for seed := range uint64(6) {
		fsys, ended := memfs.New(), false
		j, large, _ := laneJournal(t, fsys)
		fsys.Fault(func(op memfs.Op) error {
			if ended {
				return unix.EIO
			}
			ended = op.Kind == memfs.OpRename
			return nil
		})
		j.Start()
		_, _ = large.put(j, vfs.BufferSize)
		_ = j.Close()
		fsys.Fault(nil)
		large.advanceDurable(1)
		large.check(t, fsys)
		fsys.Crash(rand.New(rand.NewPCG(seed, 1)))
		large.check(t, fsys)
	}
}
