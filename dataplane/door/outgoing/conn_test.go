package outgoing

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/spool"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/base/memory"
	"warren/dataplane/message"
)

// disk is a Disk in memory that counts its open files, and can be full or alter what it reads.
type disk struct {
	full, rotten atomic.Bool
	open         atomic.Int64
}

type file struct {
	vfs.File
	disk *disk
}

func (d *disk) HasRoom(int64) bool { return !d.full.Load() }

func (d *disk) Create() (spool.File, error) {
	d.open.Add(1)
	f, err := memfs.New().Create("/spool")
	return file{f, d}, err
}

func (f file) Close() error {
	f.disk.open.Add(-1)
	return f.File.Close()
}

func (f file) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	if f.disk.rotten.Load() && n > 0 {
		b[0]++
	}
	return n, err
}

// rig is a connection whose writer holds a message for which the pool is too small.
type rig struct {
	disk
	pager   *Pager
	pool    *memory.Pool
	conn    *Conn
	client  net.Conn
	body    []byte
	written chan error
}

func withStalledWriter(t *testing.T, full bool, test func(t *testing.T, r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{pool: memory.NewPool(1), body: make([]byte, 300<<10), written: make(chan error, 1)}
		_, _ = rand.NewChaCha8([32]byte{}).Read(r.body)
		r.full.Store(full)
		r.pager = NewPager(Config{Pools: memory.Pools{Large: r.pool}, Disk: &r.disk})
		ctx, cancel := context.WithCancel(t.Context())
		var tasks sync.WaitGroup
		tasks.Go(func() { r.pager.Run(ctx) })
		near, far := net.Pipe()
		r.conn, r.client = Wrap(near), far
		account := r.pager.Open(r.conn)
		tasks.Go(func() {
			var tally Tally
			tally.Add(&message.Message{Body: r.body})
			account.Hold(new(tally))
			_, err := r.conn.WriteBuffers(&net.Buffers{r.body[:10], r.body[10:]})
			account.Release(&tally)
			r.written <- err
		})
		r.reads(t, 0, 100)
		time.Sleep(time.Second)
		test(t, r)
		_ = r.conn.Close()
		cancel()
		tasks.Wait()
		r.conn.Wait()
		if r.pool.Used() != 0 || r.pager.Spooled() != 0 || r.open.Load() != 0 {
			t.Errorf("left: %d bytes in memory, %d on disk, %d files", r.pool.Used(), r.pager.Spooled(), r.open.Load())
		}
	})
}

func (r *rig) reads(t *testing.T, from, to int) {
	t.Helper()
	got := make([]byte, to-from)
	if _, err := io.ReadFull(r.client, got); err != nil || !bytes.Equal(got, r.body[from:to]) {
		t.Errorf("the bytes from %d to %d are others: %v", from, to, err)
	}
}

func TestInterruptedWriteGoesOnFromTheSpool(t *testing.T) {
	withStalledWriter(t, false, func(t *testing.T, r *rig) {
		if err := <-r.written; err != nil || r.pool.Used() != 0 {
			t.Fatalf("%v, with %d bytes in memory", err, r.pool.Used())
		}
		go func() { // it holds no message, so it waits as for a full socket
			_, err := r.conn.Write(r.body[:5])
			r.written <- err
		}()
		time.Sleep(time.Second)
		if len(r.written) > 0 {
			t.Error("a later write has not waited")
		}
		r.reads(t, 100, len(r.body))
		r.reads(t, 0, 5)
	})
}

func TestFullDiskKeepsTheMessageInMemoryUntilItHasRoom(t *testing.T) {
	withStalledWriter(t, true, func(t *testing.T, r *rig) {
		r.reads(t, 100, 200)
		if len(r.written) > 0 || !r.pool.Full() {
			t.Error("the writer has let go")
		}
		r.full.Store(false)
		if err := <-r.written; err != nil {
			t.Error(err)
		}
		r.reads(t, 200, len(r.body))
	})
}

func TestAlteredSpoolIsNotSent(t *testing.T) {
	withStalledWriter(t, false, func(t *testing.T, r *rig) {
		r.rotten.Store(true)
		if rest, _ := io.ReadAll(r.client); len(rest) != spool.PieceSize || !bytes.HasPrefix(r.body[100:], rest) {
			t.Errorf("the client has read %d more bytes", len(rest))
		}
	})
}

func TestDeadlineHoldsForTheBacklog(t *testing.T) {
	withStalledWriter(t, false, func(t *testing.T, r *rig) {
		_ = r.conn.SetWriteDeadline(time.Now().Add(time.Second))
		if _, err := r.conn.Write([]byte("last words")); err == nil {
			t.Error("the write has succeeded")
		}
	})
}

type sink struct{ net.Conn }

func (sink) Write(b []byte) (int, error) { return len(b), nil }

func TestSmallMessagesCostNoAllocationAndNoLock(t *testing.T) {
	p := NewPager(Config{Pools: memory.Pools{Small: memory.NewPool(1 << 20)}})
	c, m := Wrap(sink{}), message.Message{Body: make([]byte, 100)}
	account := p.Open(c)
	send := func() {
		var held, written Tally
		held.Add(&m)
		account.Hold(&held)
		_, _ = c.Write(m.Body)
		written.Add(&m)
		account.Release(&written)
	}
	send()
	p.mu.Lock() // whoever wants one of them waits for ever
	c.mu.Lock()
	defer p.mu.Unlock()
	defer c.mu.Unlock()
	if n := testing.AllocsPerRun(100, send); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
