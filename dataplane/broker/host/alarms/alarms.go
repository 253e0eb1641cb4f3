// Package alarms raises memory and disk alarms, which block publishers on every node while one node is short of either, as in RabbitMQ.
// Consumers continue, so that what is short can come back.
package alarms

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/spool"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/memory"
	"warren/dataplane/base/watchdog"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/link"
	"warren/dataplane/storage/store"
)

// How often the resources are looked at; more often when a limit is near.
const (
	interval = time.Second
	hurried  = 100 * time.Millisecond
)

// diskTimeout is how long a report of the resources waits for the disk.
const diskTimeout = 2 * time.Second

// Store is the node's store of messages; see store.Store.
type Store interface {
	Usage() (store.Usage, error)
	Bodies() int64
	Flooded() bool
	NoRoom() error
	SetBudget(bytes int64)
	SetLow(diskFree uint64)
}

// Links are the links to the other nodes; see link.Transport.
type Links interface {
	SendTo(to link.PeerID, kind link.FrameKind, parts ...[]byte) error
	Connected() []link.PeerInfo
	HandleFrame(kind link.FrameKind, h func(from link.PeerID, body []byte))
}

// Config of Alarms.
type Config struct {
	Self    string
	Machine machine.Machine
	Log     *slog.Logger
	Store   Store
	Links   Links
	// Up says whether the cluster counts on an incarnation.
	Up func(link.PeerID) bool
	// Memory and DiskFree are the limits, until an operator sets others.
	Memory, DiskFree config.Limit
	// Flood has something when bodies come faster than they are paged out, or the disk fills fast: a look in a second would be too
	// late.
	Flood <-chan struct{}
	// Pools come from NewPools, and follow the memory limit. Spool, which may be nil, takes what clients do not read.
	Pools memory.Pools
	Spool spool.Disk
	// Changed is called when another Set is in effect than before. It must not wait.
	Changed func()
	// Event tells operators who watch; fields are names and values in turn.
	Event func(name string, fields ...any)
}

// Alarms knows which nodes are short of something. Its methods may be called from any goroutine.
type Alarms struct {
	// Pools and Pager are the node's plan for its memory (docs/design/memory.md).
	Pools memory.Pools
	Pager *outgoing.Pager

	cfg      Config
	allowed  func() uint64 // measures total
	total    atomic.Uint64 // bytes of memory that the node may use
	planned  uint64        // the watermark that the pools follow; under measuring
	headroom atomic.Int64  // see Afford
	refused  atomic.Uint64 // by Afford
	alarmed  chan struct{} // to runBrake

	mu               sync.Mutex
	byNode           map[string]Set
	since            time.Time // byNode has not been empty
	memory, diskFree config.Limit

	diskUnwatched atomic.Bool
	diskReports   watchdog.Guard

	measuring vfs.DiskLock // one at a time; before mu
	telling   sync.Mutex   // so that the newest Set is sent last; before mu

	hearing  sync.Mutex      // guards unlinked; before mu
	unlinked map[string]loss // the peers that have said nothing since their link ended
}

// New makes the alarms of a node and takes those of other nodes from the links.
func New(cfg Config) *Alarms {
	a := &Alarms{cfg: cfg, byNode: map[string]Set{}, unlinked: map[string]loss{}, memory: cfg.Memory, diskFree: cfg.DiskFree}
	a.Pools, a.allowed = cfg.Pools, func() uint64 { return Bytes(config.Limit{Relative: 1, Total: cfg.Memory.Total}) }
	a.total.Store(a.allowed())
	a.planned = a.MemoryLimit()
	a.alarmed = make(chan struct{}, 1)
	a.Pager = outgoing.NewPager(outgoing.Config{
		Pools: cfg.Pools, Disk: cfg.Spool, Log: cfg.Log, Short: func() bool { return a.Own()&Memory != 0 },
	})
	cfg.Links.HandleFrame(FrameAlarm, a.told)
	return a
}

// Run looks at this node's resources until ctx ends.
func (a *Alarms) Run(ctx context.Context) {
	a.limitCollector(a.MemoryLimit())
	var helpers sync.WaitGroup
	defer helpers.Wait()
	helpers.Go(func() { a.Pager.Run(ctx) })
	helpers.Go(func() { a.runBrake(ctx) })
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-a.cfg.Flood:
		}
		a.forgetGone()
		if hurry := a.measure(); hurry {
			timer.Reset(hurried)
		} else {
			timer.Reset(interval)
		}
	}
}

// Limits are the memory and the free disk space at which this node's alarms are raised.
func (a *Alarms) Limits() (memory, diskFree config.Limit) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.memory, a.diskFree
}

// MemoryLimit is the limit of memory in bytes.
func (a *Alarms) MemoryLimit() uint64 {
	memory, _ := a.Limits()
	memory.Total = a.total.Load()
	return Bytes(memory)
}

// SetMemoryLimit sets the memory above which this node blocks publishers, until it restarts; the pools
// follow. A limit of nothing blocks them at once.
func (a *Alarms) SetMemoryLimit(l config.Limit) {
	l.Total = a.cfg.Memory.Total
	a.set(&a.memory, l)
	a.cfg.Log.Info("memory limit set by an operator", "bytes", Bytes(l))
}

// SetDiskFreeLimit sets the free disk space below which this node blocks publishers, until it restarts.
func (a *Alarms) SetDiskFreeLimit(l config.Limit) {
	l.Total = a.cfg.DiskFree.Total
	a.set(&a.diskFree, l)
	a.cfg.Log.Info("free disk space limit set by an operator", "bytes", Bytes(l))
}

// SetDiskMonitoring says whether the limit of free disk space counts, until the node restarts. The room that the store needs to go on
// counts in any case.
func (a *Alarms) SetDiskMonitoring(on bool) {
	a.diskUnwatched.Store(!on)
	a.measure()
}

func (a *Alarms) set(limit *config.Limit, l config.Limit) {
	a.mu.Lock()
	*limit = l
	a.mu.Unlock()
	a.measure()
}

// measure looks at this node's resources and says what it is short of; hurry says that a limit is near.
func (a *Alarms) measure() (hurry bool) {
	a.measuring.Lock()
	defer a.measuring.Unlock()
	watermark := a.followWatermark()
	_, diskFree := a.Limits()
	if a.diskUnwatched.Load() {
		diskFree = config.Limit{Absolute: 1}
	}
	a.cfg.Store.SetLow(Bytes(diskFree))
	now, hurry := a.usage(watermark).judge(watermark, Bytes(diskFree))
	a.take(a.cfg.Self, now)
	if now&Memory != 0 {
		a.headroom.Store(0)
		a.Pager.Wake()
		select {
		case a.alarmed <- struct{}{}:
		default:
		}
	}
	return hurry
}

func (a *Alarms) usage(memoryLimit uint64) usage {
	u := usage{flooded: a.cfg.Store.Flooded(), noRoom: a.cfg.Store.NoRoom() != nil}
	used, err := a.memoryHeld(memoryLimit)
	if err == nil && used > memoryLimit {
		// Memory that is free but was not given back yet is no shortage.
		a.cfg.Machine.ReturnMemory()
		used, err = a.cfg.Machine.MemoryUsed()
	}
	u.memory, u.memoryKnown = used, err == nil
	if err != nil {
		a.cfg.Log.Warn("cannot measure the memory in use", "error", err)
	}
	stored, err := a.cfg.Store.Usage()
	u.free, u.needed, u.freeKnown = stored.Free, stored.Least, err == nil
	if err != nil {
		a.cfg.Log.Warn("cannot measure the free disk space", "error", err)
	}
	return u
}

// take notes what a node is short of.
func (a *Alarms) take(node string, now Set) {
	a.mu.Lock()
	before := a.byNode[node]
	if len(a.byNode) == 0 && now != 0 {
		a.since = time.Now()
	}
	if now == 0 {
		delete(a.byNode, node)
	} else {
		a.byNode[node] = now
	}
	a.mu.Unlock()
	if before == now {
		return
	}
	for _, resource := range (now &^ before).names() {
		a.cfg.Event("alarm.set", "node", node, "resource", resource)
	}
	for _, resource := range (before &^ now).names() {
		a.cfg.Event("alarm.cleared", "node", node, "resource", resource)
	}
	if now != 0 {
		a.cfg.Log.Warn("resource alarm: publishers are blocked on all nodes", "peer", node, "reason", now.Reason())
	} else {
		a.cfg.Log.Info("resource alarm cleared", "peer", node)
	}
	if node == a.cfg.Self {
		for _, p := range a.cfg.Links.Connected() {
			a.LinkUp(p.ID)
		}
	}
	a.cfg.Changed()
}

// All is what any of the nodes is short of.
func (a *Alarms) All() (sum Set) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, one := range a.byNode {
		sum |= one
	}
	return sum
}

// Block says why all publishers wait, and since when; "" if they do not.
func (a *Alarms) Block() (reason string, since time.Time) {
	reason = a.All().Reason()
	a.mu.Lock()
	defer a.mu.Unlock()
	return reason, a.since
}

// Own is what this node is short of.
func (a *Alarms) Own() Set {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.byNode[a.cfg.Self]
}

// Alarm is a resource that a node is short of: Memory or Free disk space.
type Alarm struct{ Node, Resource string }

// List is the alarms in effect that this node knows of, by node.
func (a *Alarms) List() (out []Alarm) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(a.byNode)) {
		for _, name := range a.byNode[node].names() {
			out = append(out, Alarm{node, name})
		}
	}
	return out
}

// Resources are this node's limits and use, in bytes.
type Resources struct {
	Memory, MemoryLimit     uint64
	DiskFree, DiskFreeLimit uint64
	DiskUnmeasured          error // why DiskFree is unknown
	// DiskReclaimable is how many bytes of removed messages have yet to come back, during a disk alarm.
	DiskReclaimable uint64
}

var errDiskHangs = errors.New("the disk does not respond")

// Plan is how the node's plan for its memory stands.
type Plan struct {
	Pools []PoolUsage
	// Spooled is how many bytes wait on disk for slow clients.
	Spooled int64
	// SpoolFault is outgoing.Pager.Fault.
	SpoolFault error
	// AdmissionLimit is the memory beyond which newcomers are turned away, and Refused how many were.
	AdmissionLimit, Refused uint64
}

// Plan looks at the pools.
func (a *Alarms) Plan() Plan {
	return Plan{
		Pools: a.poolUsage(), Spooled: a.Pager.Spooled(), SpoolFault: a.Pager.Fault(),
		AdmissionLimit: admissionLimit(a.MemoryLimit(), a.total.Load()), Refused: a.refused.Load(),
	}
}

// Resources measures now. A disk that hangs leaves its figure unknown, so that it holds up neither a report nor the
// node's stop.
func (a *Alarms) Resources() (Resources, error) {
	memory, err := a.cfg.Machine.MemoryUsed()
	if err != nil {
		return Resources{}, fmt.Errorf("measure the memory in use: %w", err)
	}
	u, unmeasured := watchdog.Get(&a.diskReports, "", diskTimeout, a.cfg.Store.Usage)
	if errors.Is(unmeasured, watchdog.ErrNoAnswer) {
		unmeasured = errDiskHangs
	}
	_, diskFree := a.Limits()
	return Resources{
		Memory: memory, MemoryLimit: a.MemoryLimit(), DiskFree: u.Free, DiskFreeLimit: Bytes(diskFree),
		DiskUnmeasured: unmeasured, DiskReclaimable: u.Reclaimable,
	}, nil
}
