package machine

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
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

// PaceCollector sets how often garbage is collected for the rest of the process's life, unless GOGC says it. Call it once.
func PaceCollector() {
	if os.Getenv("GOGC") == "" {
		pace(time.Now())
	}
}

// pace runs after each collection; before is when the one before it ended.
func pace(before time.Time) {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}}
	metrics.Read(s)
	live := s[0].Value.Uint64()
	percent := collectPercent(live, s[1].Value.Uint64())
	if live > largeHeap && time.Since(before) > restingAfter {
		percent = restingPercent
	}
	debug.SetGCPercent(percent)
	runtime.AddCleanup(new([64]byte), pace, time.Now()) // garbage at once, so this runs after the next collection
}
