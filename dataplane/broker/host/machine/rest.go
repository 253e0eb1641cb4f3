package machine

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// The Go runtime keeps the memory that a burst of work has needed for minutes, and keeps as much as it would allow for garbage for ever. So
// this file returns free memory to the system when the process comes to rest, which it checks every restInterval.
const (
	restInterval = 5 * time.Second
	// restingBytes is the most that a process at rest allocates in an interval.
	restingBytes = 4 << 20
	// restingBytesEach is how much more it may allocate for each goroutine. An idle connection has one, and its statistics are still
	// gathered.
	restingBytesEach = 4 << 10
	// Memory is returned only after the process has allocated leastWork bytes since the last time, and leastWorkEach for each goroutine.
	leastWork     = 32 << 20
	leastWorkEach = 6 << 10
	// restShare limits the time spent on returning memory, which grows with the heap, to 1/restShare of all time.
	restShare = 50
)

// restDetector decides when a process has come to rest after work. Its fields are the total bytes that the process had allocated at the last check
// (seen), and when memory was last returned (returned).
type restDetector struct{ seen, returned uint64 }

// due reports whether memory should be returned now. It is called once in each interval, with the total bytes allocated so far and the size
// of the live heap. The allocations since the last return must also amount to a tenth of the live heap.
func (r *restDetector) due(allocated, live, goroutines uint64) bool {
	resting := allocated-r.seen <= restingBytes+goroutines*restingBytesEach
	r.seen = allocated
	if !resting || allocated-r.returned < max(leastWork, live/10, goroutines*leastWorkEach) {
		return false
	}
	r.returned = allocated
	return true
}

// ReturnMemoryWhenIdle gives free memory back to the system whenever the process comes to rest after work, until ctx ends.
func ReturnMemoryWhenIdle(ctx context.Context) {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/sched/goroutines:goroutines"}}
	var r restDetector
	for pause := restInterval; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		metrics.Read(s)
		pause = restInterval
		if r.due(s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64()) {
			began := time.Now()
			debug.FreeOSMemory()
			pause = max(pause, restShare*time.Since(began))
		}
	}
}
