package clock

import (
	"testing"
	"time"
)

func TestWords(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0 s", time.Hour: "1 h", 90 * time.Minute: "1 h 30 min", time.Hour + 1500*time.Millisecond: "1 h 1.5 s", -20 * time.Millisecond: "20 ms",
	} {
		if got := Words(d); got != want {
			t.Errorf("%v is written as %q, want %q", d, got, want)
		}
	}
}
