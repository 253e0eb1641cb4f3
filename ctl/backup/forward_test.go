package backup

import (
	"testing"

	"warren/metadata/state"
)

func TestMessagesWithoutSubscribersAreALossIfTheirTableIsRestoredAlone(t *testing.T) {
	for only, losses := range map[string]int{"": 0, state.SessionTable: 1} {
		r, q := newRestoreJob(&attempt{}), &destination{}
		r.Queue, q.Name.Name = only, state.SessionTable
		r.forwarder.accountForLetters(q, RestoredQueue{Unrouted: 3})
		if len(r.out.Losses) != losses || len(r.out.Notes) != 1-losses {
			t.Errorf("--queue %q: losses %q, notes %q", only, r.out.Losses, r.out.Notes)
		}
	}
}
