// Package alarms raises memory and disk alarms, which block publishers on every node while one node is short of either, as in RabbitMQ.
// Consumers continue, so that they can free the resource. The package also divides the node's memory limit, the watermark, into pools.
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

// The resources are measured every interval, or every fastInterval when a limit is near.
const (
	interval     = time.Second
	fastInterval = 100 * time.Millisecond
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

// Config configures Alarms.
type Config struct {
	Self    string
	Machine machine.Machine
	Log     *slog.Logger
	Store   Store
	Links   Links
	// Up reports whether the cluster counts an incarnation of a peer as up.
	Up func(link.PeerID) bool
	// Memory and DiskFree are the limits, until an operator sets others.
	Memory, DiskFree config.Limit
	// CheckNow is signalled when message bodies arrive faster than they are paged out, or the disk fills fast, so that the next regular
	// measurement would be too late.
	CheckNow <-chan struct{}
	// Pools come from NewPools, and follow the memory limit. Spool, which may be nil, holds the output that clients do not read on disk.
	Pools memory.Pools
	Spool spool.Disk
	// Changed is called when the alarms of any node have changed. It must not block.
	Changed func()
	// Event publishes an event for operators. fields alternates names and values.
	Event func(name string, fields ...any)
}

// Alarms tracks which nodes are short of memory or disk space. Its methods may be called from any goroutine.
type Alarms struct {
	// Pools and Pager bound the node's memory (docs/design/memory.md).
	Pools memory.Pools
	Pager *outgoing.Pager

	cfg          Config
	measureTotal func() uint64 // measures the value for total
	total        atomic.Uint64 // bytes of memory that the node may use
	planned      uint64        // the memory limit for which the pools are sized; guarded by measuring
	headroom     atomic.Int64  // bytes that new clients may still take; see CheckHeadroom
	refused      atomic.Uint64 // how many requests CheckHeadroom has refused
	wakeThrottle chan struct{} // wakes runUnackedThrottle, which slows deliveries during a memory alarm

	mu               sync.Mutex
	byNode           map[string]Set
	since            time.Time // since when byNode has had an alarm
	memory, diskFree config.Limit

	diskUnwatched atomic.Bool
	diskReports   watchdog.Guard

	measuring vfs.DiskLock // allows one measurement at a time; taken before mu
	sendMu    sync.Mutex   // Ensures that the newest Set is sent last; taken before mu.

	unlinkedMu sync.Mutex          // guards unlinked; taken before mu
	unlinked   map[string]linkLoss // the peers that have sent no Set since their link ended
}

// New makes the alarms of a node, and registers the handler for the alarms of other nodes.
func New(cfg Config) *Alarms {
	a := &Alarms{cfg: cfg, byNode: map[string]Set{}, unlinked: map[string]linkLoss{}, memory: cfg.Memory, diskFree: cfg.DiskFree}
	a.Pools, a.measureTotal = cfg.Pools, func() uint64 { return Bytes(config.Limit{Relative: 1, Total: cfg.Memory.Total}) }
	a.total.Store(a.measureTotal())
	a.planned = a.MemoryLimit()
	a.wakeThrottle = make(chan struct{}, 1)
	a.Pager = outgoing.NewPager(outgoing.Config{
		Pools: cfg.Pools, Disk: cfg.Spool, Log: cfg.Log, MemoryAlarm: func() bool { return a.Local()&Memory != 0 },
	})
	cfg.Links.HandleFrame(FrameAlarm, a.handleAlarmFrame)
	return a
}

// Run monitors this node's resources until ctx ends.
func (a *Alarms) Run(ctx context.Context) {
	a.limitCollector(a.MemoryLimit())
	var helpers sync.WaitGroup
	defer helpers.Wait()
	helpers.Go(func() { a.Pager.Run(ctx) })
	helpers.Go(func() { a.runUnackedThrottle(ctx) })
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-a.cfg.CheckNow:
		}
		a.dropAlarmsOfGonePeers()
		if hurry := a.measure(); hurry {
			timer.Reset(fastInterval)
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

// SetMemoryLimit sets the memory above which this node blocks publishers, until it restarts. The pools are resized accordingly. A limit of
// zero blocks publishers at once.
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

// SetDiskMonitoring switches the limit of free disk space on or off, until the node restarts. The space that the store needs in order to
// work is always monitored.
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

// measure measures this node's resources and updates its alarms. hurry says that a limit is near.
func (a *Alarms) measure() (hurry bool) {
	a.measuring.Lock()
	defer a.measuring.Unlock()
	watermark := a.resizeToWatermark()
	_, diskFree := a.Limits()
	if a.diskUnwatched.Load() {
		diskFree = config.Limit{Absolute: 1}
	}
	a.cfg.Store.SetLow(Bytes(diskFree))
	now, hurry := a.usage(watermark).evaluate(watermark, Bytes(diskFree))
	a.take(a.cfg.Self, now)
	if now&Memory != 0 {
		a.headroom.Store(0)
		a.Pager.Wake()
		select {
		case a.wakeThrottle <- struct{}{}:
		default:
		}
	}
	return hurry
}

// usage measures the memory and the disk. Above memoryLimit, it first returns free memory to the system and measures again.
func (a *Alarms) usage(memoryLimit uint64) usage {
	u := usage{flooded: a.cfg.Store.Flooded(), noRoom: a.cfg.Store.NoRoom() != nil}
	used, err := a.memoryWithoutGarbage(memoryLimit)
	if err == nil && used > memoryLimit {
		// Free memory that was not returned to the system yet is no shortage.
		a.cfg.Machine.ReturnMemory()
		used, err = a.cfg.Machine.MemoryUsed()
	}
	u.memory, u.memoryKnown = used, err == nil
	if err != nil {
		a.cfg.Log.Warn("cannot measure the memory in use", "error", err)
	}
	stored, err := a.cfg.Store.Usage()
	u.free, u.needed, u.freeKnown = stored.Free, stored.MinFree, err == nil
	if err != nil {
		a.cfg.Log.Warn("cannot measure the free disk space", "error", err)
	}
	return u
}

// take records a node's alarms, and announces any change.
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
			a.LinkUp(p.ID) // sends this node's alarms to the peer
		}
	}
	a.cfg.Changed()
}

// All returns the resources that any node is short of.
func (a *Alarms) All() (sum Set) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, one := range a.byNode {
		sum |= one
	}
	return sum
}

// BlockReason returns why all publishers are blocked, and since when. The reason is empty if they are not.
func (a *Alarms) BlockReason() (reason string, since time.Time) {
	reason = a.All().Reason()
	a.mu.Lock()
	defer a.mu.Unlock()
	return reason, a.since
}

// Local returns the resources that this node is short of.
func (a *Alarms) Local() Set {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.byNode[a.cfg.Self]
}

// BesidesLocalDisk reports whether any alarm other than this node's disk alarm is in effect.
func (a *Alarms) BesidesLocalDisk() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for node, set := range a.byNode {
		if set != 0 && (node != a.cfg.Self || set != Disk) {
			return true
		}
	}
	return false
}

// Alarm is a resource that a node is short of. Resource is MemoryName or DiskName.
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
	// DiskReclaimable is how many bytes of removed messages the store has yet to free, during a disk alarm.
	DiskReclaimable uint64
	Kept            store.Kept
}

var errDiskHangs = errors.New("the disk does not respond")

// Plan is the current state of the node's memory pools and related limits.
type Plan struct {
	Pools []PoolUsage
	// Spooled is how many bytes wait on disk for slow clients.
	Spooled int64
	// SpoolFault is outgoing.Pager.Fault.
	SpoolFault error
	// AdmissionLimit is the memory beyond which new connections, channels and consumers are refused, and Refused is how many were.
	AdmissionLimit, Refused uint64
}

// Plan returns the current state of the memory pools.
func (a *Alarms) Plan() Plan {
	return Plan{
		Pools: a.poolUsage(), Spooled: a.Pager.Spooled(), SpoolFault: a.Pager.Fault(),
		AdmissionLimit: admissionLimit(a.MemoryLimit(), a.total.Load()), Refused: a.refused.Load(),
	}
}

// Resources measures the resources now. If the disk hangs, its free space is reported as unknown, so that it delays neither a report nor
// the node's stop.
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
		DiskUnmeasured: unmeasured, DiskReclaimable: u.Reclaimable, Kept: u.Kept,
	}, nil
}
