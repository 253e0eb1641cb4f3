package machine

import (
	"bytes"
	"runtime"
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
