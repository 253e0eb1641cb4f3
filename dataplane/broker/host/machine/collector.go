package machine

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// Go collects garbage when the heap has grown by a share of what is alive. But a collection costs in proportion to the pointers, and most
// of a node's heap may be bodies and files, which have none. So the share is set anew after each collection.
const (
	// leastGarbage is how many bytes may gather however cheap a collection is, up to mostPercent.
	leastGarbage = 64 << 20
	leastPercent = 25
	// mostPercent is four times Go's default, which saves a node with short queues a tenth of its processor time for some 20 MB.
	mostPercent = 400
	// A large heap, as of many queues, may double while the node works, and grow by restingPercent once it has not needed a collection for
	// restingAfter: the runtime gives back only the memory that is beyond that.
	largeHeap      = 512 << 20
	restingPercent = 10
	restingAfter   = 100 * time.Second
)

// collectPercent is how much garbage may gather, in per cent of the live bytes, of which a collection reads scanned.
func collectPercent(live, scanned uint64) int {
	return int(min(max(100*max(leastGarbage, min(2*scanned, max(largeHeap, live)))/max(live, 1), leastPercent), mostPercent))
}

// A memory limit that the live data nearly fill has the collector run without a pause, and frees nothing. So the limit
// gives way: half of what a collection reads may always gather, up to the slack.
var memoryLimit struct {
	sync.Mutex
	wanted int64 // 0: none was asked for
	slack  uint64
}

// CollectFrom implements Machine.
func (Real) CollectFrom(bytes int64, slack uint64) {
	memoryLimit.Lock()
	memoryLimit.wanted, memoryLimit.slack = bytes, slack
	memoryLimit.Unlock()
	limitCollector(measureHeap())
}

// Uncollected implements Machine.
func (Real) Uncollected() uint64 {
	h := measureHeap()
	memoryLimit.Lock()
	defer memoryLimit.Unlock()
	return min(h.uncollected, h.leastGarbage(memoryLimit.slack))
}

func limitCollector(h heap) {
	memoryLimit.Lock()
	defer memoryLimit.Unlock()
	if memoryLimit.wanted != 0 {
		debug.SetMemoryLimit(max(memoryLimit.wanted, int64(h.needed+h.leastGarbage(memoryLimit.slack))))
	}
}

// heap is in bytes.
type heap struct {
	live, scanned uint64 // at the last collection
	needed        uint64 // live, with the stacks and the runtime's own memory
	uncollected   uint64 // what the process has beyond that
}

func (h heap) leastGarbage(slack uint64) uint64 { return min(h.scanned/2, slack) }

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

// PaceCollector sets how often garbage is collected for the rest of the process's life, as far as GOGC does not say it. Call it once.
func PaceCollector() { pace(time.Now()) }

// pace runs after each collection; before is when the one before it ended.
func pace(before time.Time) {
	h := measureHeap()
	percent := collectPercent(h.live, h.scanned)
	if h.live > largeHeap && time.Since(before) > restingAfter {
		percent = restingPercent
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(percent)
	}
	limitCollector(h)
	runtime.AddCleanup(new([64]byte), pace, time.Now()) // garbage at once, so this runs after the next collection
}
