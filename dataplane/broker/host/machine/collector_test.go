package machine

import (
	"math"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

func TestBodiesDoNotMultiplyTheHeap(t *testing.T) {
	t.Setenv("GOGC", "")
	await := func(want uint64) {
		t.Helper()
		s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		for end := time.Now().Add(time.Minute); time.Now().Before(end); runtime.GC() {
			metrics.Read(s)
			if s[0].Value.Uint64() == want {
				return
			}
		}
		t.Fatalf("%d per cent of garbage may gather, want %d", s[0].Value.Uint64(), want)
	}
	TuneGC()
	await(maxGCPercent)
	bodies := make([]byte, 4*leastGarbage)
	await(minGCPercent)
	runtime.KeepAlive(bodies)
	await(maxGCPercent)
	if got := collectPercent(1<<30, 1<<29); got != 100 {
		t.Errorf("a heap of which half has pointers may grow by %d per cent", got)
	}
}

// From an empty heap to a terabyte, more pointers never make collections more frequent, and the share stays within its bounds.
func TestCollectPercent(t *testing.T) {
	for live := uint64(0); live < 1<<40; live = 3*live + 1 {
		last := minGCPercent
		for tenths := range uint64(11) {
			got := collectPercent(live, live*tenths/10)
			if got < last || got > maxGCPercent {
				t.Fatalf("%d bytes, %d tenths with pointers: %d per cent after %d", live, tenths, got, last)
			}
			last = got
		}
	}
}

// An operator's GOGC stands. Pacing cannot be undone, so the test runs in a process of its own.
func TestGOGCStands(t *testing.T) {
	if os.Getenv("GOGC") == "77" {
		TuneGC()
		if got := debug.SetGCPercent(77); got != 77 {
			t.Errorf("GOGC is now %d", got)
		}
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestGOGCStands$")
	cmd.Env = append(os.Environ(), "GOGC=77")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// The memory limit reaches Go's collector, and can be lifted again.
func TestCollectFrom(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for _, limit := range []int64{1 << 40, math.MaxInt64} {
		Real{}.SetGCThreshold(limit, 0)
		if got := debug.SetMemoryLimit(-1); got != limit {
			t.Errorf("the limit is %d, want %d", got, limit)
		}
	}
}

func TestLimitGivesWayToLiveData(t *testing.T) {
	defer Real{}.SetGCThreshold(math.MaxInt64, 0)
	live := make([]*int, 24<<20/8)
	runtime.GC()
	Real{}.SetGCThreshold(16<<20, 5<<20)
	if room := debug.SetMemoryLimit(-1) - int64(measureHeap().needed); room < 2<<20 || room > 8<<20 {
		t.Errorf("24 MiB of pointers leave %d bytes for garbage", room)
	}
	runtime.KeepAlive(live)
}
