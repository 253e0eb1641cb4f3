package journal

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
)

// volume makes the journal's writes to a memfs.FS take virtual time, and counts them. A sync takes one write if only blocks that had been
// written before were written, and three otherwise.
type volume struct {
	write       time.Duration
	copyOnWrite bool // every sync takes three writes

	ends    map[string]int64 // by file: up to where it has been written
	grown   bool             // a file has new blocks since the last sync
	writes  int
	bytes   int
	opsLeft int // the power fails after so many operations; 0: it does not
}

func (v *volume) serve(op memfs.Op) error {
	if v.opsLeft == 1 {
		return unix.EIO
	}
	v.opsLeft = max(v.opsLeft-1, 0)
	if !strings.HasSuffix(op.Path, suffix) {
		return nil
	}
	switch op.Kind {
	case memfs.OpWrite:
		v.bytes += op.Size
		if end := op.Off + int64(op.Size); end > v.ends[op.Path] {
			v.ends[op.Path], v.grown = end, true
		}
	case memfs.OpSync:
		writes := 1
		if v.grown || v.copyOnWrite {
			writes = 3
		}
		v.writes, v.grown = v.writes+writes, false
		<-time.After(time.Duration(writes) * v.write)
	}
	return nil
}

// journal returns a journal on the volume that has written three batches of a size, and so has measured the volume.
func (v *volume) journal(t *testing.T, o Options, size int) (*memfs.FS, *Journal, *numbered) {
	t.Helper()
	fsys := memfs.New()
	if err := errors.Join(fsys.MkdirAll("j"), fsys.MkdirAll("d"), fsys.SyncDir(".")); err != nil {
		t.Fatal(err)
	}
	o.FS, o.Dir, o.Digests, o.Log = fsys, "j", "d", slog.New(slog.DiscardHandler)
	j, _, err := Load(o, visit(nil))
	if err != nil {
		t.Fatal(err)
	}
	v.ends = map[string]int64{}
	fsys.Fault(v.serve)
	j.Start()
	t.Cleanup(func() { _ = j.Close() })
	queue := &numbered{Stream: NewStream(nil), queue: 1}
	if err := queue.confirm(j, 3, size); err != nil {
		t.Fatal(err)
	}
	v.writes, v.bytes = 0, 0
	return fsys, j, queue
}

// confirm puts entries one at a time, and waits until each is durable.
func (n *numbered) confirm(j *Journal, count, size int) error {
	for range count {
		if _, err := n.put(j, size); err != nil {
			return err
		}
		if err := j.Flush(); err != nil {
			return err
		}
	}
	return nil
}

func TestBatchesFindPreparedBlocks(t *testing.T) {
	const cheap, ordinary, fast = 8 * time.Millisecond, 2 * time.Millisecond, 100 * time.Microsecond
	for _, c := range []struct {
		name     string
		disk     volume
		size     int
		prepared bool
	}{
		{"20 KiB on a cheap volume", volume{write: cheap}, 20 << 10, true},
		{"100 KiB on a cheap volume", volume{write: cheap}, 100 << 10, true},
		{"512 KiB on a cheap volume", volume{write: cheap}, 512 << 10, false},
		{"64 KiB on an ordinary volume", volume{write: ordinary}, 64 << 10, true},
		{"256 KiB on an ordinary volume", volume{write: ordinary}, 256 << 10, false},
		{"4 KiB on a fast disk", volume{write: fast}, 4 << 10, true},
		{"100 KiB on a fast disk", volume{write: fast}, 100 << 10, false},
		{"100 KiB where blocks are never overwritten", volume{write: cheap, copyOnWrite: true}, 100 << 10, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const batches = 40
				_, j, queue := c.disk.journal(t, Options{}, c.size)
				if err := queue.confirm(j, batches, c.size); err != nil {
					t.Fatal(err)
				}
				if c.prepared && c.disk.writes > batches*11/10 {
					t.Errorf("%d batches waited for %d writes", batches, c.disk.writes)
				}
				if withoutZeroes := batches * (c.size + 2*vfs.BlockSize); !c.prepared && c.disk.bytes > withoutZeroes {
					t.Errorf("%d bytes were written for %d batches of %d", c.disk.bytes, batches, c.size)
				}
				written := c.disk.bytes
				<-time.After(time.Hour)
				if c.disk.bytes != written {
					t.Errorf("the idle journal wrote %d bytes", c.disk.bytes-written)
				}
			})
		})
	}
}

// A publisher that fills its window again after each confirm makes small and large batches in turn. Such a load needs all the bandwidth.
func TestSmallBatchAmongLargeOnesPreparesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rounds, small, large = 8, 64 << 10, 2 << 20
		disk := volume{write: 8 * time.Millisecond}
		_, j, queue := disk.journal(t, Options{}, 10)
		for round := range rounds + 4 {
			if round == 4 { // the average has settled
				disk.bytes = 0
			}
			if err := errors.Join(queue.confirm(j, 1, large), queue.confirm(j, 1, small)); err != nil {
				t.Fatal(err)
			}
		}
		if withoutZeroes := rounds * (small + large + 4*vfs.BlockSize); disk.bytes > withoutZeroes {
			t.Errorf("%d bytes were written, of which the batches have at most %d", disk.bytes, withoutZeroes)
		}
	})
}

func TestPreparingKeepsToTheFreeSpaceAndTheFileSize(t *testing.T) {
	const size, spare, fileSize = 200 << 10, 64 << 10, 1 << 20
	for name, c := range map[string]struct {
		options Options
		most    int64
	}{
		"free space": {Options{SpareBytes: func() int64 { return spare }}, size + spare + 2*vfs.BlockSize},
		"file size":  {Options{FileSize: fileSize}, fileSize},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := volume{write: 8 * time.Millisecond}
				_, j, queue := disk.journal(t, c.options, 10)
				if err := queue.confirm(j, 1, size); err != nil {
					t.Fatal(err)
				}
				end, counted := disk.ends[j.Path(1)], j.Files()[0].Size+j.PreallocatedBytes()
				if end > c.most || end != counted {
					t.Errorf("the file has %d bytes, the journal counts %d, and %d are allowed", end, counted, c.most)
				}
			})
		})
	}
}

// A batch that spans two files is repeated when the second finds no room. The first file has been trimmed by then.
func TestRepeatedBatchAllocatesNothingNegative(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk volume
		fsys, j, queue := disk.journal(t, Options{FileSize: 4 << 20}, 1<<20)
		fsys.Limit(4<<20 + 100<<10)
		for _, size := range []int{500 << 10, 1 << 20} {
			body := bytes.Repeat([]byte{1}, size)
			if _, err := j.Put(queue.Stream, queue.Durable()+1, payload(1), body, false); err != nil {
				t.Fatal(err)
			}
		}
		if err := j.Flush(); !errors.Is(err, backingqueue.ErrFull) {
			t.Fatalf("on the full disk: %v", err)
		}
		<-time.After(2 * diskFullRetryInterval)
		if ahead := j.PreallocatedBytes(); ahead < 0 {
			t.Errorf("%d bytes are allocated ahead", ahead)
		}
	})
}

// The power fails at each operation in turn, while batches prepare more than a buffer of blocks, and while the committer copies long bodies.
func TestPowerFailsWhileBlocksArePrepared(t *testing.T) {
	for at, failed := 1, true; failed; at++ {
		t.Run(fmt.Sprint("operation ", at), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := volume{write: 8 * time.Millisecond}
				fsys, j, queue := disk.journal(t, Options{FileSize: 4 << 20}, 10)
				disk.opsLeft = at
				_ = queue.confirm(j, 3, 80<<10)
				_ = queue.confirm(j, 1, 3*vfs.BufferSize)
				_ = queue.confirm(j, 2, 10)
				failed = j.Close() != nil
				fsys.Fault(nil)
				fsys.Crash(rand.New(rand.NewPCG(uint64(at), 1)))
				queue.check(t, fsys)
			})
		})
	}
}
