package recorder

import (
	"strings"
	"testing"

	"warren/ctl/admin/history"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

func TestReturnEvent(t *testing.T) {
	lost := history.OpenLoss{Last: history.Event{Kind: history.Loss}}
	announced := history.OpenLoss{Last: history.Event{Kind: history.Return, Reason: history.ConditionBegan}}
	second := history.OpenLoss{Last: lost.Last, Ended: history.Event{Subject: "7", Returned: 30}}
	held := state.Queue{LastLossEpoch: 2, Members: []state.Member{{Node: "b", Holder: true}}}
	released := state.Queue{LastLossEpoch: 2}
	for name, c := range map[string]struct {
		story   history.OpenLoss
		queue   state.Queue
		figures info.Figures
		want    string
	}{
		"a holder":            {lost, held, info.Figures{Lost: 100}, "100 messages may still return from b"},
		"already announced":   {announced, held, info.Figures{Lost: 60, Regained: 40}, ""},
		"all are back":        {lost, released, info.Figures{Regained: 100}, "have returned (100)"},
		"some are back":       {lost, released, info.Figures{Lost: 60, Regained: 40}, "40 have returned, and 60 are lost"},
		"an unknown rest":     {announced, released, info.Figures{LostMore: true}, "an unknown number are lost"},
		"none could return":   {lost, released, info.Figures{Lost: 100}, ""},
		"a second loss":       {second, released, info.Figures{Regained: 130}, "have returned (100)"},
		"a purge":             {announced, state.Queue{Purge: &state.Purge{}}, info.Figures{Regained: 100}, "or been purged"},
		"from quarantine":     {announced, state.Queue{LateEnds: []state.LateEnd{{Messages: 5}}, LateSalvaged: 5}, info.Figures{}, "have returned (5)"},
		"a queue of its name": {announced, state.Queue{}, info.Figures{}, ""},
	} {
		c.queue.ID, c.figures.Known = 7, true
		if e, due := returnEvent(c.story, &c.queue, nil, c.figures); due != (c.want != "") || !strings.Contains(e.Text, c.want) {
			t.Errorf("%s: got %q (due: %t), want %q", name, e.Text, due, c.want)
		}
	}
}
