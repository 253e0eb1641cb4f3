package machine

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// This file tunes the garbage collector. Go collects when the heap has grown by a percentage of the live data. But a collection costs in
// proportion to the pointers, and most of a node's heap may be message bodies and file contents, which have none. So the percentage is set
// anew after each collection.
const (
	// leastGarbage is how many bytes of garbage may accumulate however cheap a collection is, up to maxGCPercent.
	leastGarbage = 64 << 20
	minGCPercent = 25
	// maxGCPercent is four times Go's default, which saves a node with short queues a tenth of its processor time for some 20 MB.
	maxGCPercent = 400
	// A heap above largeHeap, as with many queues, may double while the node works. Once it has not needed a collection for restingAfter,
	// it may grow only by restingPercent, because the runtime returns only the memory beyond that target to the system.
	largeHeap      = 512 << 20
	restingPercent = 10
	restingAfter   = 100 * time.Second
)

// collectPercent returns how much garbage may accumulate, in per cent of the live bytes. scanned is how many bytes a collection has to
// read. The garbage may be twice scanned, but at least leastGarbage, and at most the greater of largeHeap and live. The result is then kept
// between minGCPercent and maxGCPercent.
func collectPercent(live, scanned uint64) int {
	return int(min(max(100*max(leastGarbage, min(2*scanned, max(largeHeap, live)))/max(live, 1), minGCPercent), maxGCPercent))
}

// memoryLimit is the requested soft limit for the runtime. A limit that the live data nearly fill would make the collector run without a
// pause and free nothing. So the limit gives way: garbage of half the scanned size may always accumulate, up to slack bytes.
var memoryLimit struct {
	sync.Mutex
	wanted int64 // 0 if no limit was requested
	slack  uint64
}

// SetGCThreshold implements Machine. It requests a soft memory limit of bytes; see memoryLimit.
func (Real) SetGCThreshold(bytes int64, slack uint64) {
	memoryLimit.Lock()
	memoryLimit.wanted, memoryLimit.slack = bytes, slack
	memoryLimit.Unlock()
	limitCollector(measureHeap())
}

// Uncollected implements Machine. It returns the garbage and free memory that the process holds, up to the amount that the soft limit
// always allows.
func (Real) Uncollected() uint64 {
	h := measureHeap()
	memoryLimit.Lock()
	defer memoryLimit.Unlock()
	return min(h.uncollected, h.leastGarbage(memoryLimit.slack))
}

// limitCollector sets the runtime's soft memory limit to the requested one, or higher if the heap needs more; see memoryLimit.
func limitCollector(h heap) {
	memoryLimit.Lock()
	defer memoryLimit.Unlock()
	if memoryLimit.wanted != 0 {
		debug.SetMemoryLimit(max(memoryLimit.wanted, int64(h.needed+h.leastGarbage(memoryLimit.slack))))
	}
}

// heap is a measurement of the process's memory, in bytes.
type heap struct {
	live, scanned uint64 // at the last collection
	needed        uint64 // live, with the stacks and the runtime's own memory
	uncollected   uint64 // the garbage and free memory that the process holds beyond needed
}

// leastGarbage returns how much garbage the soft limit always allows; see memoryLimit. It is unrelated to the constant of the same name,
// which concerns the percentage.
func (h heap) leastGarbage(slack uint64) uint64 { return min(h.scanned/2, slack) }

// measureHeap reads the runtime's memory metrics, without starting a collection.
func measureHeap() heap {
	s := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
	}
	metrics.Read(s)
	h := heap{live: s[0].Value.Uint64(), scanned: s[1].Value.Uint64()}
	total, released, free, objects := s[2].Value.Uint64(), s[3].Value.Uint64(), s[4].Value.Uint64(), s[5].Value.Uint64()
	h.uncollected = free + objects - min(objects, h.live)
	h.needed = total - released - h.uncollected
	return h
}

// TuneGC tunes how often garbage is collected, for the rest of the process's life. A GOGC in the environment takes precedence. Call
// it once.
func TuneGC() { paceAfterCollection(time.Now()) }

// paceAfterCollection runs after each collection. before is when the previous collection ended.
func paceAfterCollection(before time.Time) {
	h := measureHeap()
	percent := collectPercent(h.live, h.scanned)
	if h.live > largeHeap && time.Since(before) > restingAfter {
		percent = restingPercent
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(percent)
	}
	limitCollector(h)
	runtime.AddCleanup(new([64]byte), paceAfterCollection, time.Now()) // The array is garbage at once, so its cleanup runs after the next collection.
}
