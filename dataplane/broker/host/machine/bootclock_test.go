package machine

import (
	"testing"
	"time"
)

func TestBootClockCountsSleepAndNoSetting(t *testing.T) {
	wall, monotonic, boot, reads := 1000*time.Hour, time.Second, time.Minute, 0
	c := bootClock{read: func() time.Duration { reads++; return boot }}
	for _, step := range []struct {
		what                  string
		wall, monotonic, boot time.Duration
		reads                 int
	}{
		{"the first reading", 0, 0, 0, 1},
		{"time passes", time.Hour, time.Hour, time.Hour, 0},
		{"the computer sleeps", time.Millisecond, 0, time.Millisecond, 1},
		{"the clock is set back", -time.Hour, 0, 0, 1},
		{"the clock is set forward", time.Hour, 0, 0, 1},
		{"time passes again", time.Second, time.Second, time.Second, 0},
	} {
		wall, monotonic, boot, reads = wall+step.wall, monotonic+step.monotonic, boot+step.boot, 0
		got := c.at(func() (time.Duration, time.Duration) { return wall, monotonic })
		if got != boot || reads != step.reads {
			t.Errorf("%s: %v after %d system calls, want %v after %d", step.what, got, reads, boot, step.reads)
		}
	}
}
