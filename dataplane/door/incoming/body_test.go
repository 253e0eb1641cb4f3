package incoming

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/spool"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/base/memory"
)

const limit, largest = 256 << 10, 1 << 20

// node is the disk and the publishers of a test.
type node struct {
	*Intake
	full, rotten, alarm atomic.Bool
	refusals            atomic.Int64
}

type file struct {
	vfs.File
	node *node
}

func (f file) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	if f.node.rotten.Load() {
		b[0]++
	}
	return n, err
}

func (n *node) Create() (spool.File, error) {
	f, err := memfs.New().Create("/spool")
	return file{f, n}, err
}

func (n *node) HasRoom(int64) bool     { return !n.full.Load() }
func (n *node) Name() string           { return "test" }
func (n *node) IsBlockedByAlarm() bool { return n.alarm.Load() }
func (n *node) AwaitAlarm()            { time.Sleep(time.Second) }
func (n *node) SetWaiting(bool)        {}
func (n *node) Refuse(error)           { n.refusals.Add(1) }

func withNode(t *testing.T, test func(*testing.T, *node)) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{}
		n.Intake = New(Config{Pool: memory.NewPool(limit), Spool: spool.New(n), MaxMessageSize: largest})
		test(t, n)
		if n.cfg.Pool.Used() != 0 || n.cfg.Spool.Bytes() != 0 || len(n.exemption) != 0 {
			t.Errorf("left: %d bytes in memory, %d on disk, %d exempt", n.cfg.Pool.Used(), n.cfg.Spool.Bytes(), len(n.exemption))
		}
	})
}

func random(seed, size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(seed)}).Read(b)
	return b
}

// send adds a part each 100 ms, and checks the result.
func (n *node) send(t *testing.T, want []byte, size int64, part int) {
	b := n.Open(t.Context(), n).Begin(size)
	for p := range slices.Chunk(want, part) {
		if err := b.Append(p); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second / 10)
	}
	if got, err := b.Take(); !bytes.Equal(got, want) || cap(got) > len(got)*5/4 {
		t.Errorf("sent %d bytes in parts of %d, got %d in %d: %v", len(want), part, len(got), cap(got), err)
	}
}

func TestBodiesStayWholeWhateverTheDiskDoes(t *testing.T) {
	for disk, full := range map[string]func(int) bool{
		"free": func(int) bool { return false }, "full": func(int) bool { return true },
		"now and then": func(i int) bool { return i%23 < 15 },
	} {
		withNode(t, func(t *testing.T, n *node) {
			const crowd = 12
			var left atomic.Int64
			for i := range crowd {
				left.Add(1)
				go func() {
					defer left.Add(-1)
					size := largest - i*1001
					n.send(t, random(i, size), []int64{UnknownSize, int64(size)}[i%2], 4000+i*11000)
				}()
			}
			most := int64(limit + largest + crowd*(allowance+overhead))
			if disk != "free" {
				most += largest + crowd*allowanceWithoutDisk
			}
			for i := 0; left.Load() > 0; i++ {
				n.full.Store(full(i))
				time.Sleep(time.Second / 7)
				if n.cfg.Pool.Used() > most || i > 10_000 {
					t.Fatalf("disk %s: at look %d, bodies hold %d bytes", disk, i, n.cfg.Pool.Used())
				}
			}
		})
	}
}

func TestWithoutADiskOnlyLargeBodiesWait(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.full.Store(true)
		for range 2 { // one fills the pool, and one is exempt
			stalled := n.Open(t.Context(), n)
			defer stalled.Close()
			if err := stalled.Begin(largest).Append(make([]byte, largest/2)); err != nil {
				t.Fatal(err)
			}
		}
		n.send(t, random(1, 256<<10), 256<<10, 50_000)
		var large sync.WaitGroup
		large.Go(func() { n.send(t, random(2, largest), largest, 50_000) })
		time.Sleep(time.Minute)
		if n.cfg.Pool.Usage().Waiting != 1 {
			t.Errorf("the pool stands at %+v", n.cfg.Pool.Usage())
		}
		n.full.Store(false)
		large.Wait()
	})
}

func TestSpooledBodyAwaitsTheAlarmAndIsChecked(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		b := n.Open(t.Context(), n).Begin(largest)
		defer b.Free()
		err := b.Append(random(1, largest))
		b.MoveToSpool()
		if err != nil || n.cfg.Pool.Used() > overhead {
			t.Errorf("a parked body holds %d bytes: %v", n.cfg.Pool.Used(), err)
		}
		n.cfg.Measure = func() { n.alarm.Store(!n.rotten.Load()) }
		if _, err := b.TryTake(); !errors.Is(err, ErrAlarm) {
			t.Errorf("with too little memory: %v", err)
		}
		n.rotten.Store(true)
		if _, err := b.Take(); err == nil || n.refusals.Load() != 1 {
			t.Errorf("with a rotten disk: %v, and %d refusals", err, n.refusals.Load())
		}
	})
}
