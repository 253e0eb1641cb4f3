package mirror

import (
	"testing"

	"warren/dataplane/gm"
)

// Node a was the master in epoch 2, and node b is promoted in epoch 3 before it has heard anything.
func TestWhoseWordEndsAnUnknownLoss(t *testing.T) {
	for name, c := range map[string]struct {
		from          gm.Member
		stored        uint64 // the last epoch on the disk of the copy that says it is complete
		lastLossEpoch uint64
		trusted       bool
	}{
		"the last master": {mA, 2, 0, true},
		"the last master, which died before it had stored its epoch":  {mA, 1, 0, true},
		"the same, but that master was promoted with a loss":          {mA, 1, 2, false},
		"a master that was promoted with a loss, and has stored that": {mA, 2, 2, true},
		"a mirror, which may have left the view early":                {mC, 2, 0, false},
	} {
		g := newRig(t, mB, nil)
		g.rep.role, g.rep.term.Epoch = Master, 3
		g.rep.assignment.View = gm.View{Members: []gm.Member{mA, mB, mC}}
		g.rep.term.unknown.predecessor = Predecessor{Node: mA.Node, LastLossEpoch: c.lastLossEpoch}
		g.rep.handleSyncComplete(c.from.Node, c.from.Incarnation, &syncMessage{kind: syncComplete, epoch: 3, id: c.stored})
		if trusted := g.rep.term.unknown.complete == c.from; trusted != c.trusted {
			t.Errorf("%s: trusted: %t", name, trusted)
		}
	}
}
