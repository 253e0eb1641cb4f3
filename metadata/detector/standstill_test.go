package detector

import (
	"testing"
	"time"
)

func TestTrafficExcusesAStandstillForAsLongAsItTakes(t *testing.T) {
	for bytes, want := range map[int64]time.Duration{20_000: 0, 100_000: time.Second / 2, 400_000: 3500 * time.Millisecond, 1 << 30: busyFor} {
		c := newCore("a", 1, DefaultTiming(), 0)
		c.limping = map[string]bool{"a": true}
		c.noteTraffic(time.Minute, bytes)
		if got := max(c.busyUntil-time.Minute, 0); got != want {
			t.Errorf("after %d bytes the links are busy for %v, want %v", bytes, got, want)
		}
	}
}

func TestTrafficOfSoundLinksIsAShortExcuse(t *testing.T) {
	c := newCore("a", 1, DefaultTiming(), 0)
	c.noteTraffic(time.Minute, 1<<30)
	if got := c.busyUntil - time.Minute; got != busyBeforeLosses {
		t.Errorf("the links are busy for %v, want %v", got, busyBeforeLosses)
	}
}

func TestStandstillsThatHaveAnotherCauseDoNotCount(t *testing.T) {
	waits := []string{"a"}
	reports := map[rune]*report{'.': {}, 'w': {Awaited: waits}, 'b': {Awaited: waits, Busy: true}, 's': {Awaited: waits, Slow: true}}
	for ticks, want := range map[string][2]bool{
		"w..w..w...": {true, false}, "w..w..w....": {}, "ww": {}, "wwww": {true, false}, "www.www..ww": {true, true}, "wwwwwwww.": {true, false},
		"wbbbbbbbb.": {}, "wssssssss.": {},
	} {
		c := newCore("a", 1, DefaultTiming(), 0)
		for i, tick := range ticks {
			c.hear(0, "b", heartbeat{Incarnation: 1, Seq: uint64(i + 1), Report: reports[tick]})
			c.noteStandstills(0)
		}
		if s := c.peers["b"].standstills; [2]bool{s.lately(), s.mostly()} != want {
			t.Errorf("%s: lately %t, mostly %t; want %v", ticks, s.lately(), s.mostly(), want)
		}
	}
}
