package harm

import (
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/exchange/loss"
	"warren/metadata/state"
)

// awaiting returns the alteration of an empty queue that may get 2000 messages back from node b.
func awaiting(t *testing.T, before, after door.Table) Alteration {
	t.Helper()
	a := Alteration{Before: record(t, "", before), After: record(t, "", after), Figures: info.Figures{Known: true, Lost: 2000}}
	a.Before.Members = []state.Member{{Node: "a"}, {Node: "b", Holder: true}}
	return a
}

func TestMessagesThatMayReturnAreAtRisk(t *testing.T) {
	dropped := func(n int64) loss.Outcome {
		return loss.Outcome{Losses: []loss.Loss{{Queue: loss.Name{VHost: "/", Name: "q"}, Messages: n}}}
	}
	limited := awaiting(t, nil, door.Table{"x-max-length": int64(500)})
	limited.Overflow = dropped(1500)
	uncounted := limited
	uncounted.Figures.LostMore, uncounted.Overflow = true, dropped(loss.Unbounded-500)
	unrouted := awaiting(t, door.Table{"x-dead-letter-exchange": "dead"}, nil)
	unrouted.RoutedBefore = true
	for want, a := range map[string]Alteration{
		"drop up to 1500 messages: it has 0 now, and 2000 messages may still return from b; start b": limited,
		"drop an unknown number of messages":                   uncounted,
		"after 1000 ms, and 2000 messages may still return":    awaiting(t, nil, door.Table{"x-expires": int64(1000)}),
		"of dead-lettered, and 2000 messages may still return": unrouted,
	} {
		if refusals, _ := a.Evaluate(); !mentions(refusals, want) {
			t.Errorf("the refusals %q lack %q", refusals, want)
		}
	}
	if warnings := Excess([]*Alteration{&limited}); !mentions(warnings, "up to 1500 messages") || !mentions(warnings, "may still return to queue 'q'") {
		t.Errorf("a policy warns %q", warnings)
	}
	for _, key := range []string{"x-max-length", "x-max-length-bytes"} {
		if a := awaiting(t, nil, door.Table{key: int64(500)}); DroppingSetting(a.Before, a.After, a.Figures) == "" {
			t.Errorf("%s counts as harmless", key)
		}
	}
}
