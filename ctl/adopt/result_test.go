package adopt

import (
	"fmt"
	"testing"

	"warren/ctl/admin"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/parameter"
)

func reportOf(l *Ledger) (out admin.NodeAdoption) {
	l.Answer(admin.AdoptionVersion{Account: true}, &out)
	return out
}

// successor is the ledger of a worker that finds the results of l in a record.
func successor(t *testing.T, l *Ledger, a parameter.Adoption) *Ledger {
	a.Report, _ = l.report(a.Report)
	a, err := parameter.ParseAdoption(a.JSON())
	if _, differs := l.report(a.Report); err != nil || differs {
		t.Fatalf("the record would be written again and again: %v", err)
	}
	next := newLedger()
	next.begin(a)
	return next
}

var switched = parameter.Adoption{Here: true, Phase: parameter.Settled}

func TestResultsOutlastTheWorker(t *testing.T) {
	l := newLedger()
	l.begin(switched)
	l.moved("verified", 5)
	l.update("short", func(t *tally) { t.moved, t.missing = 5, 2 })
	l.update("expired", func(t *tally) { t.shortfall = 3 })
	l.update("down\xff\xff", func(t *tally) { t.unverifiable = true })
	got := reportOf(successor(t, successor(t, l, switched), switched))
	bt.Says(t, got.Risks, "map[short (before this node took over):limits]")
	bt.Says(t, got.Queues, "lacks 2 of the 5")
	bt.Says(t, got.Notes, "expired (before this node took over) (3)")
	bt.Says(t, got.Notes, "has failed: down")

	back := parameter.Adoption{Here: true, Phase: parameter.Preparing}
	bt.Says(t, reportOf(successor(t, l, back)).Risks, "map[short ("+beforeThisMove+"):limits]")
	l.reported = true
	if got := reportOf(successor(t, l, back)); len(got.Queues)+len(got.Notes) > 0 {
		t.Errorf("the next move repeats what was shown: %+v", got)
	}
}

func TestBoundOfTheRecordHidesNoLoss(t *testing.T) {
	l := newLedger()
	l.begin(switched)
	for i := range 1000 {
		l.update(fmt.Sprint("a", i), func(t *tally) { t.unverifiable = true })
		l.update(fmt.Sprint("b", i), func(t *tally) { t.moved, t.missing = 1, 1 })
	}
	l.update("z", func(t *tally) { t.droppedAtDeliveryLimit = 1 })
	got, short := reportOf(successor(t, l, switched)), uint64(0)
	for _, q := range got.Queues {
		short += q.Found
	}
	bt.Says(t, got.Risks, "limits,delivery-limit")
	if len(got.Queues) != storedResults || short != 1001 {
		t.Errorf("%d results are short by %d", len(got.Queues), short)
	}
}
