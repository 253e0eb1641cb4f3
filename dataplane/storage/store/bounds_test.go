package store

import (
	"errors"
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
	"warren/metadata/base/must"
)

// meter counts what a store does to its disk, apart from writing the journal.
type meter struct {
	vfs.FS
	open, mostOpen, syncs, read, copied atomic.Int64
}

type meteredFile struct {
	vfs.File
	m        *meter
	messages bool
}

func (m *meter) wrap(path string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	m.mostOpen.Store(max(m.mostOpen.Load(), m.open.Add(1)))
	return meteredFile{f, m, strings.Contains(path, ".pack") || strings.Contains(path, ".segment")}, nil
}

func (m *meter) Open(path string) (vfs.File, error) { return m.wrap(path, m.FS.Open) }

func (m *meter) Create(path string) (vfs.File, error) {
	if strings.HasSuffix(path, ".journal") {
		return m.FS.Create(path)
	}
	return m.wrap(path, m.FS.Create)
}

func (m *meter) SyncDir(path string) error {
	m.syncs.Add(1)
	return m.FS.SyncDir(path)
}

func (f meteredFile) Sync() error {
	f.m.syncs.Add(1)
	return f.File.Sync()
}

func (f meteredFile) Close() error {
	f.m.open.Add(-1)
	return f.File.Close()
}

func (f meteredFile) ReadAt(b []byte, off int64) (int, error) {
	f.m.read.Add(int64(len(b)))
	return f.File.ReadAt(b, off)
}

func (f meteredFile) WriteAt(b []byte, off int64) (int, error) {
	if f.messages {
		f.m.copied.Add(int64(len(b)))
	}
	return f.File.WriteAt(b, off)
}

// eachFile visits the files below a directory, but for those that only reserve space.
func eachFile(files vfs.FS, dir string, visit func(vfs.File)) {
	names, _ := files.ReadDir(dir)
	for _, name := range names {
		path := dir + "/" + name
		if strings.HasPrefix(name, reserveFile) || strings.HasSuffix(path, workspaceFile) || strings.HasSuffix(path, coverFile) {
			continue
		}
		if f, err := files.Open(path); err == nil {
			visit(f)
			_ = f.Close()
		} else {
			eachFile(files, path, visit)
		}
	}
}

func bytesBelow(files vfs.FS, dir string) (total int64) {
	eachFile(files, dir, func(f vfs.File) {
		size, _ := f.Size()
		total += size
	})
	return total
}

func (r *rig) metered() *meter {
	m := &meter{FS: r.fs}
	r.o.FS = m
	r.restart()
	return m
}

func (r *rig) powerFailure(rng *rand.Rand) {
	r.fs.Fault(func(memfs.Op) error { return errPower })
	_ = r.s.Close()
	r.fs.Crash(rng)
	r.fs.Fault(nil)
	r.start()
}

// TestBounds checks the bounds of storage.md under random loads, with power failures. Each queue keeps some messages for ever, and the
// others for a while. Half of the stores begin with segments. BOUNDS= is how many stores there are, SEED= the first.
func TestBounds(t *testing.T) {
	first := number("SEED", 0)
	for seed := first; seed < first+number("BOUNDS", 6); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testBounds(t, seed) }) })
	}
}

func testBounds(t *testing.T, seed uint64) {
	const fileSize, steps, perQueue = 32 << 10, 12_000, 2 << 10
	rng := rand.New(rand.NewPCG(seed, 7))
	r := newRig(t, Options{JournalFileSize: fileSize, Format: int(seed%2) * record.Version2})
	r.o.OnFatal = nil
	m := r.metered()
	queues := make([]backingqueue.Queue, []int{1, 20, 300}[seed%3])
	passing, held := make([][]uint64, len(queues)), make([]int, len(queues))
	openAll := func() {
		for i := range queues {
			queues[i], _ = r.open(backingqueue.ID(i + 1))
			if n := queues[i].Stats().Messages; n != held[i] {
				t.Fatalf("queue %d has %d messages of %d", i+1, n, held[i])
			}
		}
	}
	openAll()
	forEver, length := 2+rng.IntN(20), 1+rng.IntN(2000)/len(queues)
	var published, syncsBefore int64
	var fileBefore uint32
	for step := range steps {
		i := rng.IntN(len(queues))
		q, size := queues[i], rng.IntN(1000)
		seq := q.Stats().NextSeq
		r.fill(q, seq, 1, size)
		published += int64(size)
		held[i]++
		if rng.IntN(forEver) > 0 {
			passing[i] = append(passing[i], seq)
		}
		if len(passing[i]) > length {
			_, err := q.Remove([]backingqueue.Range{{First: passing[i][0], Last: passing[i][0]}})
			must.Succeed(r.t, err)
			passing[i] = passing[i][1:]
			held[i]--
		}
		if step%100 != 0 {
			continue
		}
		r.flush()
		if step >= steps/4 {
			r.s.UsePacks()
		} else if seed%2 == 1 {
			must.Succeed(r.t, r.s.tend())
		}
		switch rng.IntN(30) {
		case 0:
			r.powerFailure(rng)
			openAll()
		case 1, 2:
			time.Sleep(2 * burstPause)
		}
		synctest.Wait()
		if step < steps/3 {
			syncsBefore, fileBefore = m.syncs.Load(), r.s.j.NextFileID(0)
			continue
		}
		var live int64
		for _, q := range queues {
			live += q.Stats().Stored
		}
		if size := bytesBelow(r.fs, "data"); size > 2*live+perQueue*int64(len(queues))+6*fileSize+live/10 {
			t.Fatalf("step %d: %d bytes on disk for %d that are alive", step, size, live)
		}
	}
	if each := (m.syncs.Load() - syncsBefore) / int64(r.s.j.NextFileID(0)-fileBefore); each > 20 {
		t.Errorf("%d syncs for each journal file, compaction included", each)
	}
	if copied := m.copied.Load(); copied > 2*published {
		t.Errorf("%d bytes were copied, %d published", copied, published)
	}
	for _, q := range queues {
		for seq, ok := q.Next(0); ok; seq, ok = q.Next(seq + 1) {
			_, _, err := q.Get(seq)
			must.Succeed(r.t, err)
		}
	}
	if open := m.mostOpen.Load(); open > cachedFiles+20 {
		t.Errorf("%d files were open", open)
	}
	if names := r.files("data/queues"); len(names) > 0 {
		t.Errorf("%d queues still have directories", len(names))
	}
	must.Succeed(r.t, errors.Join(r.s.j.Err(), r.s.Close()))
	if open := m.open.Load(); open != 0 {
		t.Errorf("%d files stay open", open)
	}
}
