package alarms

import (
	"math"

	"warren/dataplane/backingqueue/store"
	"warren/dataplane/broker/config"
)

const (
	// bodiesShare is the part of the memory limit that bodies may take before they are paged out: the index, connections and
	// what the garbage collector needs to work take the rest.
	bodiesShare = 0.4
	// unfinishedShare is the part of the memory limit that messages may take which clients have not sent whole yet.
	unfinishedShare = 0.2
	// collectShare is the part of the memory limit from which on the garbage collector works harder.
	collectShare = 0.8
	// collectLeast is the least memory limit, in bytes, that the garbage collector strives for.
	collectLeast = 32 << 20
)

// Bytes is what a limit comes to on this machine.
func Bytes(l config.Limit) uint64 {
	if l.Absolute > 0 {
		return l.Absolute
	}
	if l.Total > 0 {
		return uint64(float64(l.Total) * l.Relative)
	}
	return uint64(float64(store.MemoryTotal()) * l.Relative)
}

// BodiesBytes is how much memory the store may use for bodies, of a node with this memory limit in bytes.
func BodiesBytes(memoryLimit uint64) int64 { return int64(bodiesShare * float64(memoryLimit)) }

// UnfinishedBytes is how much memory messages may take which clients have not sent whole yet.
func UnfinishedBytes(memoryLimit uint64) int64 {
	return max(1, int64(unfinishedShare*float64(memoryLimit)))
}

// collectorLimit is the memory from which on the collector works harder. A limit below what a node needs without messages, 0 above
// all, is there to block publishers: the collector could not reach it however hard it worked.
func collectorLimit(memoryLimit uint64) int64 {
	if memoryLimit < collectLeast || memoryLimit > math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(collectShare * float64(memoryLimit))
}
