package machine

import (
	"bytes"
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

// Leases are reckoned by this clock: it must not run slower than the one by which others wait.
func TestBootTimeKeepsUp(t *testing.T) {
	before := Real{}.BootTime()
	time.Sleep(10 * time.Millisecond)
	if passed := (Real{}).BootTime() - before; passed < 9*time.Millisecond || passed > time.Hour {
		t.Errorf("10 ms took %v", passed)
	}
}

// A memory alarm begins by what the process has touched, and can end because that is given back.
func TestMemoryRisesAndFalls(t *testing.T) {
	const size = 64 << 20
	used := func() uint64 {
		Real{}.ReturnMemory()
		n, err := Real{}.MemoryUsed()
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	before := used()
	held := bytes.Repeat([]byte{1}, size)
	during := used()
	runtime.KeepAlive(held)
	if after := used(); during < before+size/2 || after > during-size/2 {
		t.Errorf("%d bytes before, %d with %d more, %d afterwards", before, during, size, after)
	}
}

// An operator's GOGC counts; the limit is set in any case.
func TestCollectFrom(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(50))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	for gogc, want := range map[string]int{"50": 50, "": collectPercent} {
		t.Setenv("GOGC", gogc)
		Real{}.CollectFrom(1 << 40)
		if percent, limit := debug.SetGCPercent(50), debug.SetMemoryLimit(math.MaxInt64); percent != want || limit != 1<<40 {
			t.Errorf("GOGC=%s: %d per cent, limit %d", gogc, percent, limit)
		}
	}
}
