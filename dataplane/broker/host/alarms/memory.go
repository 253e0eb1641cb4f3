package alarms

import (
	"context"
	"fmt"
	"math"
	"time"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/config"
	"warren/dataplane/storage/store"
)

const (
	// The watermark is the node's memory limit, above which publishers are blocked. bodiesShare is the part of it that the message bodies
	// in queues may take before they are paged out.
	bodiesShare = 0.3
	// leastPlanned is the lowest watermark for which the pools are sized. A lower watermark is only meant to block publishers, and
	// consumers must still work.
	leastPlanned = 128 << 20
	// admissionShare is the part of all its memory up to which a node accepts new connections, channels and consumers.
	admissionShare = 0.75
	// admissionStep is how many bytes CheckHeadroom may grant before it measures the memory again.
	admissionStep = 2 << 20
	// collectShare is the part of the memory limit above which the garbage collector works harder.
	collectShare = 0.8
	// collectLeast is the lowest memory limit, in bytes, that the garbage collector is told to keep to.
	collectLeast = 32 << 20
)

// planned is the size of one memory pool.
type planned struct {
	name    string
	percent int64 // of the watermark
	most    int64 // upper bound in bytes, where more would do no good; 0 for none
	pool    func(*memory.Pools) **memory.Pool
}

// QueuesPool is the name under which the store's message bodies are listed beside the pools. The store pages them out, so nobody waits for
// this pool.
const QueuesPool = "queues"

// plan divides the watermark among the pools. Together with bodiesShare, the percentages add up to 100. docs/reference/limits.md shows the
// same table.
var plan = []planned{
	{"incoming", 10, 0, func(p *memory.Pools) **memory.Pool { return &p.Incoming }},
	{"fan_out", 5, 64 << 20, func(p *memory.Pools) **memory.Pool { return &p.FanOut }},
	{"small_deliveries", 5, 0, func(p *memory.Pools) **memory.Pool { return &p.Small }},
	{"large_deliveries", 10, 0, func(p *memory.Pools) **memory.Pool { return &p.Large }},
	{"forwarded_deliveries", 4, 0, func(p *memory.Pools) **memory.Pool { return &p.Forwarded }},
	{"stream_batches", 2, 0, func(p *memory.Pools) **memory.Pool { return &p.Streams }},
	{"disk_reads", 3, 32 << 20, func(p *memory.Pools) **memory.Pool { return &p.DiskReads }},
	{"read_ahead", 3, 0, func(p *memory.Pools) **memory.Pool { return &p.ReadAhead }},
	{"maintenance", 3, 16 << 20, func(p *memory.Pools) **memory.Pool { return &p.Maintenance }},
	{"transfers", 9, 0, func(p *memory.Pools) **memory.Pool { return &p.Transfers }},
	{"histories", 2, 0, func(p *memory.Pools) **memory.Pool { return &p.Histories }},
	{"firehose", 3, 32 << 20, func(p *memory.Pools) **memory.Pool { return &p.Firehose }},
	{"synchronisation", 1, 0, func(p *memory.Pools) **memory.Pool { return &p.Sync }},
	{"backups", 4, 64 << 20, func(p *memory.Pools) **memory.Pool { return &p.Backups }},
	{"http_answers", 4, 0, func(p *memory.Pools) **memory.Pool { return &p.HTTP }},
	{"group_keys", 2, 0, func(p *memory.Pools) **memory.Pool { return &p.GroupKeys }},
}

func (p planned) bytes(watermark uint64) int64 {
	bytes := int64(min(max(watermark, leastPlanned), math.MaxInt64)/100) * p.percent
	if p.most > 0 {
		return min(bytes, p.most)
	}
	return bytes
}

// NewPools makes the pools of a node for a watermark in bytes.
func NewPools(watermark uint64) (pools memory.Pools) {
	for _, p := range plan {
		*p.pool(&pools) = memory.NewPool(p.bytes(watermark))
	}
	pools.UnackedThrottle = memory.NewUnackedThrottle()
	return pools
}

// resizeToWatermark returns the watermark, and resizes everything that depends on it if it has changed. It changes at an operator's command,
// or with a new limit of the control group.
func (a *Alarms) resizeToWatermark() uint64 {
	a.total.Store(a.measureTotal())
	watermark := a.MemoryLimit()
	if watermark == a.planned {
		return watermark
	}
	a.planned = watermark
	a.limitCollector(watermark)
	for _, p := range plan {
		(*p.pool(&a.Pools)).SetLimit(p.bytes(watermark))
	}
	a.cfg.Store.SetBudget(BodiesBytes(watermark))
	return watermark
}

// PoolUsage is the current use of one pool.
type PoolUsage struct {
	Name string
	memory.Usage
}

// poolUsage lists the pools in the order of the plan.
func (a *Alarms) poolUsage() []PoolUsage {
	all := []PoolUsage{{QueuesPool, memory.Usage{Used: a.cfg.Store.Bodies(), Limit: BodiesBytes(a.MemoryLimit())}}}
	for _, p := range plan {
		all = append(all, PoolUsage{p.name, (*p.pool(&a.Pools)).Usage()})
	}
	return all
}

// admissionLimit returns the memory beyond which a node refuses new connections, channels and consumers. It always lies well above the
// watermark, because consumers must still be able to connect during an alarm.
func admissionLimit(watermark, total uint64) uint64 {
	if watermark >= total { // the operator has set a limit above the measured total, and knows better
		return math.MaxInt64
	}
	return max(uint64(admissionShare*float64(total)), watermark+(total-watermark)/2)
}

// runUnackedThrottle keeps the throttle on while the node's memory is more than halfway from the watermark to the admission limit. The
// throttle stops deliveries to consumers with many unacknowledged messages. Deliveries are quick, so runUnackedThrottle measures often, but
// only during a memory alarm of this node itself (Local).
func (a *Alarms) runUnackedThrottle(ctx context.Context) {
	for {
		var again <-chan time.Time
		on := false
		if a.Local()&Memory != 0 {
			watermark := a.MemoryLimit()
			used, err := a.cfg.Machine.MemoryUsed()
			on = err == nil && used > watermark/2+admissionLimit(watermark, a.total.Load())/2
			again = time.After(fastInterval)
		}
		if changed := a.Pools.UnackedThrottle.Set(on); changed && on {
			a.cfg.Log.Warn("memory is short: consumers with many unacknowledged messages get no more; give them a prefetch",
				"limit", memory.UnackedLimit)
		} else if changed {
			a.cfg.Log.Info("consumers with many unacknowledged messages go on")
		}
		select {
		case <-again:
		case <-a.wakeThrottle:
		case <-ctx.Done():
			return
		}
	}
}

// CheckHeadroom returns an error if the node cannot spare the given bytes for a new connection, channel or consumer. Many clients can arrive
// between two measurements, so the granted bytes are counted until the next one. With 0 bytes it only checks.
func (a *Alarms) CheckHeadroom(bytes int64) error {
	if a.headroom.Add(-bytes) > 0 {
		return nil
	}
	used, err := a.cfg.Machine.MemoryUsed()
	if err != nil {
		return nil // measure has logged the error, and no client is refused on a guess
	}
	limit := admissionLimit(a.MemoryLimit(), a.total.Load())
	if used+uint64(bytes) > limit {
		a.headroom.Store(0)
		if bytes > 0 {
			a.refused.Add(1)
		}
		return fmt.Errorf("node %s is near its limit of memory: it uses %d of %d MiB", a.cfg.Self, used>>20, a.total.Load()>>20)
	}
	a.headroom.Store(min(int64(limit-used)-bytes, admissionStep))
	return nil
}

// CanSpareMemory reports whether the node can use so many more bytes without raising its memory alarm. Work that can wait asks before it
// begins. Nothing is reserved.
func (a *Alarms) CanSpareMemory(bytes int64) bool {
	limit := a.MemoryLimit()
	if uint64(bytes) > limit {
		return false
	}
	used, err := a.memoryWithoutGarbage(limit - uint64(bytes))
	return err != nil || used+uint64(bytes) <= limit // without a measurement there is no alarm either
}

// MeasureMemory raises the memory alarm now if it is due.
func (a *Alarms) MeasureMemory() {
	if used, err := a.memoryWithoutGarbage(a.MemoryLimit()); err == nil && used > a.MemoryLimit() && a.Local()&Memory == 0 {
		a.measure()
	}
}

// Bytes converts a limit, which may be relative, to bytes on this machine.
func Bytes(l config.Limit) uint64 {
	if l.Absolute > 0 {
		return l.Absolute
	}
	if l.Total > 0 {
		return uint64(float64(l.Total) * l.Relative)
	}
	return uint64(float64(store.MemoryTotal()) * l.Relative)
}

// BodiesBytes returns how much memory the store may use for message bodies, on a node with this memory limit in bytes.
func BodiesBytes(memoryLimit uint64) int64 { return int64(bodiesShare * float64(memoryLimit)) }

// limitCollector configures the garbage collector for a watermark. Garbage may take a quarter of the watermark, but never so much that the
// throttle would come on.
func (a *Alarms) limitCollector(watermark uint64) {
	// above is the distance from the watermark to the admission limit. The throttle comes on at half of that distance.
	above := max(admissionLimit(watermark, a.total.Load()), watermark) - watermark
	a.cfg.Machine.SetGCThreshold(collectorLimit(watermark), min(watermark/4, above/2))
}

// memoryWithoutGarbage returns the memory in use. Above the watermark it leaves out the garbage that the collector may let accumulate, because
// checking that would take a collection. During an alarm nothing is left out, so the alarm ends only when the whole process is below the
// watermark.
func (a *Alarms) memoryWithoutGarbage(watermark uint64) (uint64, error) {
	used, err := a.cfg.Machine.MemoryUsed()
	if used > watermark && a.Local()&Memory == 0 {
		used -= min(used-watermark, a.cfg.Machine.Uncollected())
	}
	return used, err
}

// collectorLimit returns the memory above which the garbage collector works harder. It returns no limit if memoryLimit is below what a node
// needs without messages, as 0 is. Such a limit is only meant to block publishers, and the collector could never reach it.
func collectorLimit(memoryLimit uint64) int64 {
	if memoryLimit < collectLeast || memoryLimit > math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(collectShare * float64(memoryLimit))
}
