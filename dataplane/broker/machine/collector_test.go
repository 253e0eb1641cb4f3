package machine

import (
	"runtime"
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
			if metrics.Read(s); s[0].Value.Uint64() == want {
				return
			}
		}
		t.Fatalf("%d per cent of garbage may gather, want %d", s[0].Value.Uint64(), want)
	}
	PaceCollector()
	await(mostPercent)
	bodies := make([]byte, 4*leastGarbage)
	await(leastPercent)
	runtime.KeepAlive(bodies)
	await(mostPercent)
	if got := collectPercent(1<<30, 1<<29); got != 100 {
		t.Errorf("a heap of which half has pointers may grow by %d per cent", got)
	}
}
