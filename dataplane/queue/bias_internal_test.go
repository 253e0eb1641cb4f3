package queue

import (
	"testing"

	"warren/metadata/base/clock"
)

// A consumer whose rate varies by itself seems to be helped by pacing as often as not. Its publishers must still be free most of the time.
func TestUnevenConsumerIsRarelyPaced(t *testing.T) {
	var b consumerBias
	paced := 0
	for period := range 300 {
		b.published, b.delivered = 1000, []int{100, 200, 100}[period%3]
		b.advance(clock.Even((period + 1) * biasPeriod))
		if b.paced > 0 {
			paced++
		}
	}
	if paced == 0 || paced > 30 {
		t.Errorf("%d of 300 periods are paced, want at most a tenth", paced)
	}
}
