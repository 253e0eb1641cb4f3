package store

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// bench is one store on a file system in memory, with what it logged.
type rig struct {
	t     *testing.T
	fs    *memfs.FS
	o     Options
	s     *Store
	log   *logBuffer
	fatal chan error
}

type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func newRig(t *testing.T, o Options) *rig {
	r := &rig{t: t, fs: memfs.New(), log: &logBuffer{}, fatal: make(chan error, 9)}
	o.Dir, o.FS, o.Log = "data", r.fs, slog.New(slog.NewTextHandler(r.log, nil))
	o.OnFatal = func(err error) { r.fatal <- err }
	r.o = o
	r.start()
	return r
}

func (r *rig) start() {
	r.t.Helper()
	s, err := Open(r.o)
	if err != nil {
		r.t.Fatal(err)
	}
	r.s = s
	r.t.Cleanup(func() { _ = s.Close() })
}

func (r *rig) stop() {
	r.t.Helper()
	if err := r.s.Close(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) restart() {
	r.t.Helper()
	r.stop()
	r.start()
}

func (r *rig) open(id backingqueue.ID) (backingqueue.Queue, backingqueue.Recovery) {
	r.t.Helper()
	q, rec, err := r.s.Open(id, backingqueue.Options{Durable: true})
	if err != nil {
		r.t.Fatal(err)
	}
	return q, rec
}

func testEntry(seq uint64, size int) backingqueue.Entry {
	body := bytes.Repeat([]byte{byte(seq)}, size)
	return backingqueue.Entry{Seq: seq, Ref: 1, Number: seq, Message: message.Message{Persistent: true, Body: body}}
}

func (r *rig) fill(q backingqueue.Queue, first, n uint64, size int) {
	r.t.Helper()
	for seq := first; seq < first+n; seq++ {
		if _, err := q.Append(testEntry(seq, size)); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *rig) flush() {
	r.t.Helper()
	if err := r.s.j.Flush(); err != nil {
		r.t.Fatal(err)
	}
}

// check reads every message from first to last but the lost ones, and nothing else, and compares what the queue says is lost.
func (r *rig) check(q backingqueue.Queue, first, last uint64, lost ...uint64) {
	r.t.Helper()
	var named []uint64
	for _, g := range q.Lost() {
		for seq := g.First; seq <= g.Last; seq++ {
			named = append(named, seq)
		}
	}
	if !slices.Equal(named, lost) {
		r.t.Fatalf("lost are %v, expected %v", named, lost)
	}
	want := first
	for seq, ok := q.Next(0); ok; seq, ok = q.Next(seq + 1) {
		for slices.Contains(lost, want) {
			want++
		}
		e, held, err := q.Get(seq)
		if err != nil || !held || seq != want || !bytes.Equal(e.Message.Body, bytes.Repeat([]byte{byte(seq)}, len(e.Message.Body))) {
			r.t.Fatalf("message %d (expected %d): %v %v %q", seq, want, held, err, e.Message.Body)
		}
		want++
	}
	for slices.Contains(lost, want) {
		want++
	}
	if want != last+1 {
		r.t.Fatalf("messages end at %d, expected %d", want-1, last)
	}
}

// keepFiles changes Options.JournalFiles while the janitor runs.
func (r *rig) keepFiles(n int) {
	r.s.work.Lock()
	defer r.s.work.Unlock()
	r.s.o.JournalFiles = n
}

func (r *rig) files(dir string) []string {
	r.t.Helper()
	names, err := r.fs.ReadDir(dir)
	if err != nil {
		r.t.Fatal(err)
	}
	return names
}

// TestFailedWriteIsFatal: a write or sync that fails ends the store, is never tried again, and loses nothing that was
// durable.
func TestFailedWriteIsFatal(t *testing.T) {
	for name, fault := range map[string]func(memfs.Op) error{
		"short write": func(op memfs.Op) error { return failOn(op, memfs.OpWrite) },
		"failed sync": func(op memfs.Op) error { return failOn(op, memfs.OpSync) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Options{})
			q, _ := r.open(1)
			r.fill(q, 1, 10, 50)
			r.flush()
			r.fs.Fault(fault)
			r.fill(q, 11, 5, 50)
			q.Sync()
			if err := <-r.fatal; !errors.Is(err, backingqueue.ErrFatal) || !errors.Is(err, errDisk) {
				t.Fatalf("OnFatal got %v", err)
			}
			r.fs.Fault(nil)
			syncs := r.fs.Count(memfs.OpSync)
			if _, err := q.Append(testEntry(16, 1)); !errors.Is(err, backingqueue.ErrFatal) {
				t.Fatalf("append after the failure: %v", err)
			}
			if _, err := q.Remove([]backingqueue.Range{{First: 1, Last: 2}}); !errors.Is(err, backingqueue.ErrFatal) {
				t.Fatalf("remove after the failure: %v", err)
			}
			q.Sync()
			if err := r.s.Close(); !errors.Is(err, backingqueue.ErrFatal) {
				t.Fatalf("close after the failure: %v", err)
			}
			if n := r.fs.Count(memfs.OpSync); n != syncs || q.Durable() > 10 || len(r.fatal) > 0 {
				t.Fatalf("%d syncs after the failure, durable %d, %d more calls of OnFatal", n-syncs, q.Durable(), len(r.fatal))
			}
			r.fs.Crash(rand.New(rand.NewPCG(1, 1)))
			r.start()
			q, rec := r.open(1)
			if rec.Damaged || q.Stats().Messages < 10 {
				t.Fatalf("after the restart: %+v, %+v", rec, q.Stats())
			}
		})
	}
}

var errDisk = errors.New("input/output error")

func failOn(op memfs.Op, k memfs.OpKind) error {
	if op.Kind == k {
		return errDisk
	}
	return nil
}

// TestFullDisk: nothing ends, and all goes on once there is room.
func TestFullDisk(t *testing.T) {
	r := newRig(t, Options{JournalFileSize: 16 << 10}) // beyond what is allocated ahead
	q, _ := r.open(1)
	r.fill(q, 1, 10, 50)
	r.flush()
	u, err := r.s.Usage()
	if err != nil || u.Free == 0 || u.Bodies < 500 {
		t.Fatalf("usage %+v %v", u, err)
	}
	r.fs.Limit(8 << 10)
	r.fill(q, 11, 200, 200)
	q.Sync()
	if err := r.s.j.Flush(); !errors.Is(err, backingqueue.ErrFull) {
		t.Fatalf("flush: %v", err)
	}
	if e := testEntry(211, 1); !errors.Is(q.Admit(e), backingqueue.ErrFull) {
		t.Fatal("a message was admitted")
	}
	if _, err := q.Append(testEntry(211, 1)); !errors.Is(err, backingqueue.ErrFull) {
		t.Fatalf("append: %v", err)
	}
	r.fs.Limit(0)
	for r.s.j.Flush() != nil {
	}
	r.fill(q, 211, 1, 1)
	r.restart()
	q, _ = r.open(1)
	r.check(q, 1, 211)
}

func TestDirectoryIsLocked(t *testing.T) {
	r := newRig(t, Options{})
	if _, err := Open(r.o); !errors.Is(err, vfs.ErrLocked) {
		t.Fatalf("second open: %v", err)
	}
	r.restart()
}

func TestNewerFormatIsRefused(t *testing.T) {
	r := newRig(t, Options{})
	q, _ := r.open(1)
	r.fill(q, 1, 3, 10)
	r.stop()
	if err := errors.Join(r.fs.Remove("data/FORMAT"), vfs.WriteFile(r.fs, "data/FORMAT", []byte("warren messages 3\n"))); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(r.o); !errors.Is(err, ErrFormat) {
		t.Fatalf("directory of a newer format: %v", err)
	}
	if err := errors.Join(r.fs.Remove("data/FORMAT"), vfs.WriteFile(r.fs, "data/FORMAT", []byte("warren messages 1\n"))); err != nil {
		t.Fatal(err)
	}
	if err := vfs.WriteFile(r.fs, "data/journal/0000000002.journal", record.NewFrames(record.Version2+1, 2).AppendHeader(nil)); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(r.o); !errors.Is(err, record.ErrFormat) {
		t.Fatalf("journal file of a newer format: %v", err)
	}
	if err := r.fs.Remove("data/journal/0000000002.journal"); err != nil {
		t.Fatal(err)
	}
	r.start()
	q, _ = r.open(1)
	r.check(q, 1, 3)
}

// The alarms visit every queue. They must not wait for a disk that hangs while one is set aside.
func TestSetAsideHoldsNoLockWhileTheDiskWorks(t *testing.T) {
	r := segmented(t)
	r.restart()
	q := r.s.lookup(1)
	if entries, _, _ := q.journaled(); len(entries) == 0 {
		t.Fatal("no message is in the journal")
	}
	var visits sync.WaitGroup
	defer visits.Wait()
	r.fs.Fault(func(op memfs.Op) error {
		if t.Failed() {
			return nil
		}
		visited := make(chan struct{})
		visits.Go(func() {
			q.journaled()
			close(visited)
		})
		select {
		case <-visited:
		case <-time.After(20 * time.Second):
			t.Errorf("the queue is locked during %+v", op)
		}
		return nil
	})
	defer r.fs.Fault(nil)
	if _, err := r.s.SetAside(1); err != nil {
		t.Fatal(err)
	}
}

func TestSetAside(t *testing.T) {
	t.Run("segments", func(t *testing.T) { testSetAside(t, segmented(t)) })
	t.Run("packs", func(t *testing.T) { testSetAside(t, inPacks(t)) })
}

func testSetAside(t *testing.T, r *rig) {
	if _, err := r.s.SetAside(1); !errors.Is(err, backingqueue.ErrOpen) {
		t.Fatalf("of an open queue: %v", err)
	}
	r.restart()
	if _, err := r.s.SetAside(7); !errors.Is(err, backingqueue.ErrNotFound) {
		t.Fatalf("of an unknown queue: %v", err)
	}
	path, err := r.s.SetAside(1)
	if err != nil {
		t.Fatal(err)
	}
	entries := 0
	for _, name := range r.files(path) {
		b, err := vfs.ReadFile(r.fs, path+"/"+name)
		if err != nil {
			t.Fatal(err)
		}
		var n uint32
		if _, err := fmt.Sscanf(name, "%d.segment", &n); err != nil {
			continue
		}
		frames, err := record.ReadHeader(b, uint64(n|1<<31))
		if err != nil {
			t.Fatal(err)
		}
		holes, _, err := frames.Scan(b, int64(len(b)), func(_ int64, _ int, p []byte) error {
			if rec, err := record.Decode(p); err == nil && rec.Type == record.TypeAppend {
				entries++
			}
			return nil
		})
		if err != nil || len(holes) > 0 {
			t.Fatalf("%s: %v %v", name, holes, err)
		}
	}
	if entries < 100 || len(r.s.IDs()) != 0 {
		t.Fatalf("%d entries set aside, left %v", entries, r.s.IDs())
	}
	r.restart()
	if q, rec := r.open(1); rec.Found || q.Stats().Messages != 0 {
		t.Fatalf("found again: %+v", rec)
	}
	if _, err := r.fs.ReadDir(path); err != nil {
		t.Fatalf("what was set aside: %v", err)
	}
}

// What a store has when it is opened again after a failed sync is on disk, though the system's memory had more.
func TestFailedSync(t *testing.T) {
	r := newRig(t, Options{})
	q, _ := r.open(1)
	r.fill(q, 1, 5, 100)
	r.flush()
	r.fs.Fault(func(op memfs.Op) error {
		if op.Kind == memfs.OpSync {
			return unix.EIO
		}
		return nil
	})
	r.fill(q, 6, 5, 100)
	q.Sync()
	<-r.fatal
	r.fs.Fault(nil)
	if err := r.s.Close(); !errors.Is(err, backingqueue.ErrFatal) {
		t.Errorf("closing a store that has failed: %v", err)
	}
	r.start()
	q, _ = r.open(1)
	r.check(q, 1, 5)
	r.fs.Crash(rand.New(rand.NewPCG(1, 1)))
	r.start()
	q, _ = r.open(1)
	r.check(q, 1, 5)
}
