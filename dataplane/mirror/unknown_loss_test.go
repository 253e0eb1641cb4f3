package mirror

import (
	"testing"

	"warren/dataplane/gm"
)

// Node a was the master in epoch 2, and node b is promoted in epoch 3 before it has heard anything. It is master again in epoch 5.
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
		"the last master, which has followed another since":           {mA, 3, 0, false},
		"a mirror, which may have left the view early":                {mC, 2, 0, false},
	} {
		g := newRig(t, mB, nil)
		g.rep.role, g.rep.term.Epoch = Master, 5
		g.rep.assignment.View = gm.View{Members: []gm.Member{mA, mB, mC}}
		g.rep.assignment.LastLossEpoch = 3
		g.rep.assignment.Predecessor = Predecessor{Node: mA.Node, LastLossEpoch: c.lastLossEpoch}
		g.rep.handleSyncComplete(c.from.Node, c.from.Incarnation, &syncMessage{kind: syncComplete, epoch: 5, id: c.stored})
		if trusted := g.rep.term.complete == c.from; trusted != c.trusted {
			t.Errorf("%s: trusted: %t", name, trusted)
		}
	}
}

func TestWhenTheCompleteCopyEndsAnUnknownLoss(t *testing.T) {
	for name, c := range map[string]struct {
		complete         gm.Member
		joiner           joiner
		lost, positions  uint64
		retrieving, ends bool
	}{
		"no copy is complete":                {gm.Member{}, joiner{whole: true}, 0, 0, false, false},
		"its baseline is not on disk":        {mA, joiner{number: 9}, 2, 2, false, false},
		"the count is exact":                 {mA, joiner{}, 2, 2, true, true},
		"the count may be too low":           {mA, joiner{asked: true}, 1, 2, true, false},
		"it has not been asked":              {mA, joiner{}, 1, 2, false, false},
		"it has given all, and some is left": {mA, joiner{asked: true}, 0, 2, false, true},
	} {
		g := newRig(t, mB, nil)
		g.mirror(3)
		g.succeed(0)
		r := g.rep
		r.term.persisted, r.term.complete, r.joiners[c.complete] = 0, c.complete, c.joiner
		r.meta.lost = lostMessages{shortfall: shortfall{c.lost, true}, wanted: newPositionSet(span(1, 1+c.positions))}
		if c.retrieving {
			r.retrievals = map[gm.Member]*retrieval{mA: {}}
		}
		g.must(r.resolveUnknownLoss())
		wantEqual(t, name+": the mark is removed", !r.meta.lost.more, c.ends)
		if c.ends {
			wantEqual(t, name+": positions that stay wanted", uint64(r.meta.lost.wanted.count), c.lost)
			wantEqual(t, name+": the mark after a restart", g.reopen(mB2).rep.meta.lost.more, false)
		}
	}
}
