package mastership

import (
	"testing"

	"warren/dataplane/mirror"
	"warren/metadata/state"
)

func TestPredecessorAfter(t *testing.T) {
	known, was := mirror.Predecessor{Node: "known"}, &state.Queue{Master: "a", Epoch: 4, LastLossEpoch: 2}
	for name, c := range map[string]struct {
		now  state.Queue
		want mirror.Predecessor
	}{
		"a move":                        {state.Queue{Epoch: 5, LastLossEpoch: 2}, known},
		"a promotion with loss":         {state.Queue{Epoch: 5, LastLossEpoch: 5}, mirror.Predecessor{Node: "a", LastLossEpoch: 2}},
		"the same after a missed epoch": {state.Queue{Epoch: 6, LastLossEpoch: 6}, mirror.Predecessor{}},
		"a promotion that the record describes": {
			state.Queue{Epoch: 9, LastLossEpoch: 6, LossyPromotion: &state.LossyPromotion{Predecessor: "b", EarlierLossEpoch: 5}},
			mirror.Predecessor{Node: "b", LastLossEpoch: 5},
		},
	} {
		if got := PredecessorAfter(known, was, &c.now); got != c.want {
			t.Errorf("after %s: %+v, want %+v", name, got, c.want)
		}
	}
}
