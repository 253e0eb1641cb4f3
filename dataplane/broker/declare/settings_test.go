package declare

import (
	"testing"

	"warren/dataplane/door"
	"warren/metadata/state"
)

func TestPriorityTakesOverInQuorumQueuesOnly(t *testing.T) {
	for queueType, want := range map[string]bool{"quorum": true, "classic": false} {
		q := &state.Queue{EquivalenceArgs: []state.Argument{{Key: state.ArgQueueType, Text: queueType}}}
		if got := SettingsOf(q, door.Table{"x-single-active-consumer": true}).PriorityTakesOver; got != want {
			t.Errorf("a %s queue has PriorityTakesOver %t", queueType, got)
		}
	}
}
