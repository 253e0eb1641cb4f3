package removed

import (
	"fmt"
	"testing"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

func TestPeriodsOfACopy(t *testing.T) {
	const none, usual, all = backingqueue.KeepNone, backingqueue.KeepUnconsumed, backingqueue.KeepAll
	type report = backingqueue.Keeping
	closed := func(second clock.Even) report { return report{Keep: 255, At: second} }
	born := report{Keep: usual, At: 10, FromStart: true, Resumed: true}
	for name, c := range map[string]struct {
		reports []report
		want    string // the periods that keep anything, in seconds
	}{
		"a master from the start":     {[]report{born, {Keep: usual, At: 50}}, "1:0-now "},
		"a mirror of an empty queue":  {[]report{{At: 10}, {Keep: usual, At: 11, FromStart: true}}, "1:0-now "},
		"a mirror that is filled":     {[]report{{At: 10}, {Keep: usual, At: 50}}, "1:50-now "},
		"a master that restarts":      {[]report{born, closed(100), {Keep: usual, At: 200, Resumed: true}}, "1:0-now "},
		"a mirror that restarts":      {[]report{born, closed(100), {At: 200}, {Keep: usual, At: 210}}, "1:0-85 1:210-now "},
		"a master that hands over":    {[]report{born, {Keep: usual, At: 99}, closed(100)}, "1:0-99 "},
		"a mirror that falls behind":  {[]report{born, {At: 100}}, "1:0-85 "},
		"a promotion with loss":       {[]report{born, closed(100), {Keep: usual, At: 200}}, "1:0-85 1:200-now "},
		"a policy that keeps more":    {[]report{born, {Keep: all, At: 100}}, "1:0-100 2:100-now "},
		"a policy that keeps nothing": {[]report{born, {Keep: none, At: 100, Resumed: true}}, "1:0-100 "},
	} {
		var periods []period
		for _, k := range c.reports {
			if k.At *= 1000; k.Keep > all {
				periods[len(periods)-1].interrupt(k.At)
			} else {
				periods, _ = periodsAfter(periods, k)
			}
		}
		got := ""
		for _, p := range periods {
			until := fmt.Sprint(p.When.Until / 1000)
			if p.When.Until == Forever {
				until = "now"
			}
			if p.Keep != none {
				got += fmt.Sprintf("%d:%d-%s ", p.Keep, p.When.From/1000, until)
			}
		}
		if got != c.want {
			t.Errorf("%s: the periods are %q, want %q", name, got, c.want)
		}
	}
}

func TestOldestPeriodsBecomeUnknownBeyondTheBound(t *testing.T) {
	var periods []period
	for i := range 100 {
		periods, _ = periodsAfter(periods, backingqueue.Keeping{Keep: backingqueue.Keep(1 + i%2), At: clock.Even(i)})
	}
	if len(periods) != maxPeriods || periods[0].When.From != 100-maxPeriods {
		t.Errorf("the periods are %v", periods)
	}
}

func TestKnownTimesLackTheGapsAndWhatIsTooOld(t *testing.T) {
	c := Coverage{Oldest: 10, Followed: []Interval{{0, 50}, {60, Forever}}, Gaps: []Gap{{When: Interval{20, 30}}, {When: Interval{45, 70}}}}
	if got, want := fmt.Sprint(c.Known()), fmt.Sprint([]Interval{{10, 19}, {31, 44}, {71, Forever}}); got != want {
		t.Errorf("known are %s, want %s", got, want)
	}
}
