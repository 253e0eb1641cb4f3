package history

import (
	"fmt"
	"strings"
	"testing"

	"warren/metadata/state"
)

func TestWithdrawnPromotionLeavesNoLoss(t *testing.T) {
	for _, queues := range []int{1, maxSingleEvents + 1} {
		var promotions, withdrawals []state.Change
		for i := range queues {
			before := state.Queue{Vhost: "/", Name: fmt.Sprint("q", i), Master: "a", Status: state.QueueRunning}
			promoted, down := before, before
			promoted.Master, promoted.LastLossEpoch, down.Status = "b", 2, state.QueueDown
			promotions = append(promotions, state.Change{Kind: state.QueueChanged, OldQueue: &before, Queue: &promoted})
			withdrawals = append(withdrawals, state.Change{Kind: state.QueueChanged, OldQueue: &promoted, Queue: &down})
		}
		l := New(1000, 1)
		l.Add(EventsFromChanges(1, 1000, promotions)...)
		l.Add(EventsFromChanges(2, 1010, withdrawals)...)
		incidents := Incidents(l.Read(Query{Everywhere: true, Limit: 1000}))
		if len(incidents) != 1 || strings.Contains(incidents[0].Text, "lost") || len(l.OpenLosses()) > 0 {
			t.Errorf("%d queues: the incidents are %+v, and the open losses %+v", queues, incidents, l.OpenLosses())
		}
	}
}

func TestIncidentTellsTheEndOfALoss(t *testing.T) {
	const day = 24 * 60 * groupingWindow
	for reason, want := range map[Reason]string{
		ConditionBegan: "1 queue lacks messages that may still return",
		ConditionEnded: "1 queue lacked messages only for a while",
		Partly:         "1 queue lost messages or may have",
	} {
		incidents := Incidents([]Event{
			{Time: day, Kind: Return, Reason: reason, VHost: "/", Queue: "q", Node: "c"}, {Time: 1, Kind: Loss, VHost: "/", Queue: "q", Node: "b"},
		})
		if len(incidents) != 1 || incidents[0].Text != want+"." {
			t.Errorf("%s: the incidents are %+v, want %q", reason, incidents, want)
		}
	}
}
