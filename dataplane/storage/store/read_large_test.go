package store

import (
	"bytes"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"weak"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/base/memory"
	"warren/dataplane/storage/backingqueue"
)

// A queue that is read no further must not keep its last message in memory.
func TestReaderLetsGoOfALargeMessage(t *testing.T) {
	onSmallDisk(t, func(t *testing.T, r *rig) {
		q, _ := r.open(1)
		want := testEntry(1, 5<<20)
		want.Message.Persistent = false
		if _, err := q.Append(want); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // it is paged out
		read := func() weak.Pointer[byte] {
			e, ok, err := q.Get(1)
			if !ok || err != nil || !bytes.Equal(e.Message.Body, want.Message.Body) {
				t.Fatalf("the message is not read whole: %t, %v", ok, err)
			}
			return weak.Make(&e.Message.Body[0])
		}
		for range 2 {
			read()
			body := read()
			runtime.GC()
			if body.Value() != nil {
				t.Fatal("the body stays in memory")
			}
		}
		runtime.KeepAlive(q)
	})
}

// heldReads is a disk on which large reads wait for a word.
type heldReads struct {
	vfs.FS
	waiting *atomic.Int64
	proceed chan struct{}
}

type heldFile struct {
	vfs.File
	disk heldReads
}

func (d heldReads) Create(path string) (vfs.File, error) {
	f, err := d.FS.Create(path)
	return heldFile{f, d}, err
}

func (f heldFile) ReadAt(b []byte, off int64) (int, error) {
	if len(b) > windowMax {
		f.disk.waiting.Add(1)
		<-f.disk.proceed
	}
	return f.File.ReadAt(b, off)
}

func TestQueuesReadFewLargeMessagesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := heldReads{memfs.New(), new(atomic.Int64), make(chan struct{})}
		const size = 10 << 20
		pools := memory.Pools{DiskReads: memory.NewPool(2 * size)}
		s, err := Open(Options{Dir: "/store", FS: disk, Cache: 1, Pools: pools, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		var readers sync.WaitGroup
		for id := range backingqueue.ID(5) {
			q, _, err := s.Open(id+1, backingqueue.Options{Durable: true})
			if err == nil {
				_, err = q.Append(testEntry(1, size))
			}
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // it is written, and has left the cache
			readers.Go(func() {
				if e, _, err := q.Get(1); len(e.Message.Body) != size {
					t.Errorf("%d bytes, %v", len(e.Message.Body), err)
				}
			})
		}
		synctest.Wait()
		if disk.waiting.Load() != 2 {
			t.Errorf("%d queues are reading", disk.waiting.Load())
		}
		close(disk.proceed)
		readers.Wait()
	})
}
