package detector

import (
	"testing"
	"time"
)

func TestTrafficExcusesAStandstillForAsLongAsItTakes(t *testing.T) {
	for bytes, want := range map[int64]time.Duration{20_000: 0, 100_000: time.Second / 2, 150_000: time.Second, 1 << 30: busyFor} {
		c := newCore("a", 1, DefaultTiming(), 0)
		c.noteTraffic(time.Minute, bytes)
		if got := max(c.busyUntil-time.Minute, 0); got != want {
			t.Errorf("after %d bytes the links are busy for %v, want %v", bytes, got, want)
		}
	}
}

func TestStandstillsThatHaveAnotherCauseDoNotCount(t *testing.T) {
	waits := []string{"a", "b"}
	reports := map[rune]*report{'.': {}, 'w': {Awaited: waits}, 'b': {Awaited: waits, BusyFor: time.Second}, 's': {Awaited: waits, Slow: true}}
	reports['o'] = &report{Awaited: []string{"a"}} // it waits for another node alone
	for ticks, want := range map[string]bool{
		"wwwwww": true, "wwwww": false, "wwwwww.": false,
		"www........................www": true, "www.........................www": false,
		"wbbbbbbbw": false, "wsssssssw": false, "oooooooo": false, "wwwbbwww": true, "wwwsswww": false,
	} {
		c := newCore("a", 1, DefaultTiming(), 0)
		for i, tick := range ticks {
			c.handleHeartbeat(0, "b", heartbeat{Incarnation: 1, Seq: uint64(i + 1), Report: reports[tick]})
			c.noteStandstills(0)
		}
		if got := c.peers["b"].standstills.persistent(); got != want {
			t.Errorf("%s: work stands still: %t, want %t", ticks, got, want)
		}
	}
}

func TestSilenceDoesNotProlongAnExcuse(t *testing.T) {
	for busyFor, want := range map[time.Duration]int{time.Second: 4, busyFor: 3} {
		c := newCore("a", 1, DefaultTiming(), 0)
		c.handleHeartbeat(0, "b", heartbeat{Incarnation: 1, Seq: 1, Report: &report{BusyFor: busyFor}})
		c.own.Awaited = []string{"b"}
		for now := c.t.Interval; now <= 3*time.Second; now += c.t.Interval {
			c.noteStandstills(now)
		}
		if got := c.peers["b"].standstills.countInLast(10); got != want {
			t.Errorf("a node that was busy for %v has %d standstills after 3 s of silence, want %d", busyFor, got, want)
		}
	}
}

// TCP pauses for seconds at a rate limit, and the node must not be declared down meanwhile.
func TestFloodOnLossyLinksIsALongerExcuse(t *testing.T) {
	c := newCore("a", 1, DefaultTiming(), 0)
	c.lossyOutsiders = map[string]bool{"a": true}
	c.noteTraffic(time.Minute, 1<<30)
	c.lossyOutsiders = nil
	c.noteTraffic(time.Minute+time.Second, 1<<30)
	if got := c.busyUntil - time.Minute; got != busyWhileLossy {
		t.Errorf("the links are busy for %v, want %v", got, busyWhileLossy)
	}
}
