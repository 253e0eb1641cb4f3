package alarms

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/link"
	"warren/dataplane/storage/store"
)

func TestJudge(t *testing.T) {
	const limit, least = 1000, 100
	ample := usage{memory: 100, memoryKnown: true, free: 5000, freeKnown: true}
	for _, tc := range []struct {
		name   string
		change func(*usage)
		want   Set
		hurry  bool
	}{
		{"ample", func(*usage) {}, 0, false},
		{"memory at its limit", func(u *usage) { u.memory = limit }, 0, true},
		{"memory near its limit", func(u *usage) { u.memory = 751 }, 0, true},
		{"memory below three quarters", func(u *usage) { u.memory = 750 }, 0, false},
		{"too much memory", func(u *usage) { u.memory = limit + 1 }, Memory, false},
		{"bodies come too fast", func(u *usage) { u.flooded = true }, Memory, true},
		{"too little disk", func(u *usage) { u.free = least - 1 }, Disk, true},
		{"just enough disk", func(u *usage) { u.free = least }, 0, true},
		{"enough disk for a while", func(u *usage) { u.free = 8 * least }, 0, false},
		{"too little disk for a message that waits", func(u *usage) { u.needed = 6000 }, Disk, true},
		{"nothing can be measured", func(u *usage) { *u = usage{memory: limit + 1} }, 0, false},
		{"short of everything", func(u *usage) { u.memory, u.free = limit+1, 0 }, Memory | Disk, true},
	} {
		u := ample
		tc.change(&u)
		if got, hurry := u.evaluate(limit, least); got != tc.want || hurry != tc.hurry {
			t.Errorf("%s: %v, hurry %v; want %v, %v", tc.name, got, hurry, tc.want, tc.hurry)
		}
	}
	for set, want := range map[Set]string{0: "", Memory: "low on memory", Disk: "low on disk", Memory | Disk: "low on memory & disk"} {
		if got := set.Reason(); got != want {
			t.Errorf("reason %q, want %q", got, want)
		}
	}
}

// Operators set a limit of 0 to block publishers (set_vm_memory_high_watermark 0): the collector must not take half of the processor
// for what it cannot reach.
func TestCollectorLimit(t *testing.T) {
	for limit, want := range map[uint64]int64{
		0: math.MaxInt64, 1 << 20: math.MaxInt64, 100_000_000: 80_000_000, 1_000_000_000: 800_000_000,
	} {
		if got := collectorLimit(limit); got != want {
			t.Errorf("a memory limit of %d: the collector strives for %d, want %d", limit, got, want)
		}
	}
}

// node is a node whose links and store the test plays. Its links reach the others at once.
type node struct {
	*Alarms
	name    string
	others  []*node
	handler func(link.PeerID, []byte)

	mu      sync.Mutex
	usage   store.Usage
	failure error
	budget  int64
	low     uint64
	changed int
	events  []string
}

func (n *node) Usage() (store.Usage, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.usage, n.failure
}
func (n *node) Bodies() int64         { return n.usage.Bodies }
func (n *node) Flooded() bool         { return false }
func (n *node) SetBudget(bytes int64) { n.budget = bytes }
func (n *node) NoRoom() error         { return nil }
func (n *node) SetLow(bytes uint64)   { n.low = bytes }

func (n *node) HandleFrame(kind link.FrameKind, h func(link.PeerID, []byte)) {
	if kind == FrameAlarm {
		n.handler = h
	}
}

func (n *node) Connected() (peers []link.PeerInfo) {
	for _, o := range n.others {
		peers = append(peers, link.PeerInfo{ID: link.PeerID{Node: o.name}})
	}
	return peers
}

func (n *node) SendTo(to link.PeerID, _ link.FrameKind, parts ...[]byte) error {
	for _, o := range n.others {
		if o.name == to.Node {
			o.handler(link.PeerID{Node: n.name}, slices.Concat(parts...))
		}
	}
	return nil
}

func newNode(name string) *node {
	n := &node{name: name, usage: store.Usage{Free: 1 << 40, Bodies: 3}}
	n.Alarms = New(Config{
		Self: name, Machine: machine.Real{}, Log: slog.New(slog.DiscardHandler), Store: n, Links: n, Memory: config.Limit{Absolute: 1 << 50}, DiskFree: config.Limit{Absolute: 1 << 20},
		Pools: NewPools(1 << 50), Changed: func() { n.changed++ }, Up: func(link.PeerID) bool { return false },
		Event: func(name string, fields ...any) { n.events = append(n.events, fmt.Sprint(name, fields)) },
	})
	return n
}

func pair() (a, b *node) {
	a, b = newNode("a"), newNode("b")
	a.others, b.others = []*node{b}, []*node{a}
	return a, b
}

// What one node is short of blocks publishers on all, until it is over or the node is gone.
func TestAlarmReachesAllNodes(t *testing.T) {
	a, b := pair()
	a.SetMemoryLimit(config.Limit{})
	if a.All() != Memory || b.All() != Memory || a.changed != 1 || b.changed != 1 {
		t.Errorf("a knows of %v, b of %v; told %d and %d times", a.All(), b.All(), a.changed, b.changed)
	}
	if a.budget != 0 {
		t.Errorf("bodies may take %d bytes of a memory limit of %d", a.budget, a.MemoryLimit())
	}
	if got, want := b.List(), []Alarm{{"a", "Memory"}}; !slices.Equal(got, want) {
		t.Errorf("b lists %v", got)
	}
	a.measure()
	if a.changed != 1 {
		t.Error("told again though nothing has changed")
	}
	b.usage.Free = 1
	b.measure()
	if got, want := a.List(), []Alarm{{"a", "Memory"}, {"b", "Free disk space"}}; !slices.Equal(got, want) {
		t.Errorf("a lists %v, want %v", got, want)
	}
	a.SetMemoryLimit(config.Limit{Absolute: 1 << 50})
	b.LinkDown(link.PeerID{Node: "a"})
	a.LinkDown(link.PeerID{Node: "b"})
	if a.All() != 0 || b.All() != Disk {
		t.Errorf("after the end: a knows of %v, b of %v", a.All(), b.All())
	}
	b.LinkUp(link.PeerID{Node: "a"})
	if a.All() != Disk {
		t.Error("a was not told when the link came back")
	}
	want := []string{"alarm.set[node a resource Memory]", "alarm.set[node b resource Free disk space]", "alarm.cleared[node a resource Memory]",
		"alarm.cleared[node b resource Free disk space]", "alarm.set[node b resource Free disk space]"}
	if !slices.Equal(a.events, want) {
		t.Errorf("events %q, want %q", a.events, want)
	}
}

func TestUnreadableAlarm(t *testing.T) {
	a, _ := pair()
	for _, body := range [][]byte{nil, {1, 2}} {
		a.handleAlarmFrame(link.PeerID{Node: "b"}, body)
	}
	if a.All() != 0 {
		t.Errorf("alarms %v", a.All())
	}
}

func TestResources(t *testing.T) {
	a, _ := pair()
	r, err := a.Resources()
	if err != nil || r.Memory == 0 {
		t.Errorf("%d bytes in use: %v", r.Memory, err)
	}
	r.Memory = 0
	if want := (Resources{MemoryLimit: 1 << 50, DiskFree: 1 << 40, DiskFreeLimit: 1 << 20}); !reflect.DeepEqual(r, want) {
		t.Errorf("resources %+v, want %+v", r, want)
	}
	a.failure = errors.New("disk is gone")
	if r, err := a.Resources(); err != nil || !errors.Is(r.DiskUnmeasured, a.failure) {
		t.Errorf("a disk that cannot be measured: %+v, %v", r, err)
	}
	a.SetDiskFreeLimit(config.Limit{Absolute: 1 << 60})
	if a.All() != 0 {
		t.Error("an alarm about what cannot be measured")
	}
}

// computer is a machine whose memory the test measures out: bytes in use, some of which are free as soon as they are given back.
type computer struct {
	machine.Real
	used, free, collectFrom atomic.Int64
	tolerated               uint64
	failure                 atomic.Pointer[error]
}

func (c *computer) MemoryUsed() (uint64, error) {
	if err := c.failure.Load(); err != nil {
		return 0, *err
	}
	return uint64(c.used.Load() + c.free.Load()), nil
}
func (c *computer) ReturnMemory()                        { c.free.Store(0) }
func (c *computer) Uncollected() uint64                  { return min(uint64(c.free.Load()), c.tolerated) }
func (c *computer) SetGCThreshold(bytes int64, _ uint64) { c.collectFrom.Store(bytes) }

// What an operator sets is in effect at once: for the collector, for the store, and for publishers.
func TestLimits(t *testing.T) {
	a, c := newNode("a"), &computer{}
	a.cfg.Machine = c
	c.used.Store(600)
	c.free.Store(500)
	a.SetMemoryLimit(config.Limit{Absolute: 1000})
	if a.All() != 0 || a.budget != 300 {
		t.Errorf("memory that is free counts: %v; bodies may take %d of %d bytes", a.All(), a.budget, a.MemoryLimit())
	}
	a.SetMemoryLimit(config.Limit{Absolute: 100 << 20})
	if c.collectFrom.Load() != 80<<20 {
		t.Errorf("the collector works harder from %d bytes on", c.collectFrom.Load())
	}
	a.SetDiskFreeLimit(config.Limit{Absolute: 1 << 50})
	if a.All() != Disk || a.low != 1<<50 {
		t.Errorf("alarms %v; the store takes %d bytes for little", a.All(), a.low)
	}
	c.used.Store(200 << 20)
	a.measure()
	broken := errors.New("no /proc")
	c.failure.Store(&broken)
	a.measure()
	if a.All() != Disk {
		t.Errorf("memory that cannot be measured: %v", a.All())
	}
	if _, err := a.Resources(); !errors.Is(err, broken) {
		t.Errorf("resources that cannot be measured: %v", err)
	}
}

// A node looks once a second, more often near a limit, and at once when bodies flood it.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, c, flood := newNode("a"), &computer{}, make(chan struct{})
		a.cfg.Machine, a.cfg.CheckNow = c, flood
		a.memory = config.Limit{Absolute: 100 << 20}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); a.Run(ctx) }()
		alarmAfter := func(used int64) time.Duration {
			c.used.Store(used)
			synctest.Wait()
			began := time.Now()
			for (a.All() != 0) != (used > 100<<20) {
				time.Sleep(time.Millisecond)
			}
			return time.Since(began)
		}
		synctest.Wait()
		if took := alarmAfter(101 << 20); took < interval/2 || took > interval+time.Millisecond {
			t.Errorf("noticed after %v, far from the limit before", took)
		}
		alarmAfter(90 << 20)
		if took := alarmAfter(101 << 20); took > fastInterval+time.Millisecond {
			t.Errorf("noticed after %v, near the limit before", took)
		}
		if c.collectFrom.Load() != 80<<20 {
			t.Errorf("the collector works harder from %d bytes on", c.collectFrom.Load())
		}
		alarmAfter(1 << 20)
		c.used.Store(101 << 20)
		flood <- struct{}{}
		synctest.Wait()
		if a.All() != Memory {
			t.Error("a flood is not looked at")
		}
		cancel()
		<-done
	})
}
