package detector

import (
	"strings"
	"testing"
	"time"
)

func TestTrafficExcusesAStandstillForAsLongAsItTakes(t *testing.T) {
	for bytes, want := range map[int64]time.Duration{20_000: 0, 100_000: time.Second / 2, 400_000: 3500 * time.Millisecond, 1 << 30: busyFor} {
		c := newCore("a", 1, DefaultTiming(), 0)
		c.limping = map[string]bool{"a": true}
		c.noteTraffic(time.Minute, bytes, 3)
		if got := max(c.busyUntil-time.Minute, 0); got != want {
			t.Errorf("after %d bytes the links are busy for %v, want %v", bytes, got, want)
		}
	}
}

func TestTrafficOfSoundLinksIsAShortExcuse(t *testing.T) {
	c := newCore("a", 1, DefaultTiming(), 0)
	c.noteTraffic(time.Minute, 1<<30, 3)
	if got := c.busyUntil - time.Minute; got != busyBeforeLosses {
		t.Errorf("the links are busy for %v, want %v", got, busyBeforeLosses)
	}
}

func TestTheTricklesOfManyLinksAreNoFlood(t *testing.T) {
	for _, k := range []struct {
		voters    string
		perSecond int64
		busy      bool
	}{
		{"a", 80_000, false}, {"abc", 80_000, false}, {"abc", 160_000, true},
		{"abcde", 160_000, false}, {"abcde", 250_000, true}, {"abcdefg", 250_000, true},
	} {
		c := newCore("a", 1, DefaultTiming(), 0)
		g := group{voters: strings.Split(k.voters, "")}
		for tick := range int64(10) {
			c.observe(time.Duration(tick)*time.Second/2, g, observation{carried: tick * k.perSecond / 2})
		}
		if busy := c.own.BusyFor > 0; busy != k.busy {
			t.Errorf("%d voters, %d bytes a second: busy is %t", len(g.voters), k.perSecond, busy)
		}
	}
}

func TestStandstillsThatHaveAnotherCauseDoNotCount(t *testing.T) {
	waits := []string{"a", "b"}
	reports := map[rune]*report{'.': {}, 'w': {Awaited: waits}, 'b': {Awaited: waits, BusyFor: time.Second}, 's': {Awaited: waits, Slow: true}}
	reports['o'] = &report{Awaited: []string{"a"}} // its publishers wait for the master of another node
	for ticks, want := range map[string][2]bool{
		"w..w..w...": {true, false}, "w..w..w....": {}, "ww": {}, "wwww": {true, false}, "www.www..ww": {true, true}, "wwwwwwww.": {true, false},
		"wbbbbbbbb.": {}, "wssssssss.": {}, "oooooooo": {},
		"wwbbbw": {true, false}, "wwwwbbwwww": {true, true}, "wwsssw": {},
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

func TestSilenceDoesNotProlongAnExcuse(t *testing.T) {
	for busyFor, want := range map[time.Duration]int{time.Second: 4, busyFor: 0} {
		c := newCore("a", 1, DefaultTiming(), 0)
		c.hear(0, "b", heartbeat{Incarnation: 1, Seq: 1, Report: &report{BusyFor: busyFor}})
		c.own.Awaited = []string{"b"}
		for now := c.t.Interval; now <= 3*time.Second; now += c.t.Interval {
			c.noteStandstills(now)
		}
		if got := c.peers["b"].standstills.among(10); got != want {
			t.Errorf("a node that was busy for %v has %d standstills after 3 s of silence, want %d", busyFor, got, want)
		}
	}
}
