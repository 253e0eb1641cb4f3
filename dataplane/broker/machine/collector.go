package machine

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// Go collects garbage when the heap has grown by a share of what is alive. But a collection costs in proportion to the pointers, and most
// of a node's heap may be bodies and files, which have none. So the share is set anew after each collection.
const (
	// leastGarbage is how many bytes may gather however cheap a collection is, up to mostPercent.
	leastGarbage = 64 << 20
	leastPercent = 25
	// mostPercent is four times Go's default, which saves a node with short queues a tenth of its processor time for some 20 MB.
	mostPercent = 400
)

// collectPercent is how much garbage may gather, in per cent of the live bytes, of which a collection reads scanned.
func collectPercent(live, scanned uint64) int {
	return int(min(max(100*max(leastGarbage, 2*scanned)/max(live, 1), leastPercent), mostPercent))
}

// PaceCollector sets how often garbage is collected for the rest of the process's life, unless GOGC says it. Call it once.
func PaceCollector() {
	if os.Getenv("GOGC") == "" {
		pace([]metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}})
	}
}

func pace(s []metrics.Sample) {
	metrics.Read(s)
	debug.SetGCPercent(collectPercent(s[0].Value.Uint64(), s[1].Value.Uint64()))
	runtime.AddCleanup(new([64]byte), pace, s) // garbage at once, so this runs after the next collection
}
