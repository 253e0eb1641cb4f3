package harm

import (
	"slices"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/exchange/loss"
	"warren/metadata/state"
)

func TestExcessNeitherHidesNorInventsNumbers(t *testing.T) {
	alteration := func(name string, f info.Figures, losses ...loss.Loss) *Alteration {
		q := &state.Queue{Name: name}
		return &Alteration{Before: q, After: q, Figures: f, Overflow: loss.Outcome{Losses: losses}}
	}
	figures := info.Figures{Known: true, Messages: 12, MessagesReady: 10, MessagesUnacknowledged: 2}
	got := Excess([]*Alteration{
		alteration("work", figures, loss.Loss{Queue: loss.Name{Name: "dead"}, Messages: loss.Unbounded}),
		alteration("down", info.Figures{}), alteration("silent", info.Figures{}),
	})
	want := []string{
		"the new length limit drops up to 10 messages from queue 'dead', if consumers give back the 2 that they hold",
		"the new limit may drop an unknown number of messages from queue 'down' and 1 more, whose master is down or did not answer",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestNewExpiryIsNamedForABacklogWithoutConsumers(t *testing.T) {
	a := &Alteration{Before: record(t, "", nil), After: record(t, `{"expires":5000}`, nil), Figures: info.Figures{Known: true, Messages: 3}}
	if got := Excess([]*Alteration{a}); !Shortens(a.Before, a.After) || !mentions(got, "the new expiry deletes queue 'q'") {
		t.Errorf("the warnings are %q", got)
	}
	a.Figures.Consumers = 1
	if got := Excess([]*Alteration{a}); len(got) > 0 {
		t.Errorf("a queue with a consumer has the warnings %q", got)
	}
}
