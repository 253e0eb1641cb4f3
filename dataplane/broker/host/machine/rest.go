package machine

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// The runtime keeps the memory that a burst of work has needed for minutes, and for good as much as it would let garbage take.
const (
	restInterval = 5 * time.Second
	// restingBytes is the most that a process at rest allocates in an interval.
	restingBytes = 4 << 20
	// restingBytesEach is what it may allocate besides for each goroutine: an idle connection has one, and its figures are still gathered.
	restingBytesEach = 4 << 10
	// leastWork is how many bytes it must have allocated since memory was last given back, and leastWorkEach how many per goroutine.
	leastWork     = 32 << 20
	leastWorkEach = 6 << 10
	// restShare limits the time that giving back takes, which grows with the heap, to one part in so many.
	restShare = 50
)

// rest decides when a process has come to rest after work. It counts in bytes that the process has allocated in its life.
type rest struct{ seen, returned uint64 }

// due is called once in each interval.
func (r *rest) due(allocated, live, goroutines uint64) bool {
	resting := allocated-r.seen <= restingBytes+goroutines*restingBytesEach
	r.seen = allocated
	if !resting || allocated-r.returned < max(leastWork, live/10, goroutines*leastWorkEach) {
		return false
	}
	r.returned = allocated
	return true
}

// ReturnAtRest gives free memory back to the system whenever the process comes to rest after work, until ctx ends.
func ReturnAtRest(ctx context.Context) {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/sched/goroutines:goroutines"}}
	var r rest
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
