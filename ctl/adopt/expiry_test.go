package adopt

import (
	"slices"
	"strings"
	"testing"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door"
	"warren/metadata/parameter"
)

func TestQueueThatTheDestinationHasLostIsInTheAccount(t *testing.T) {
	aligned := topology{Queues: []queue{{Name: "lost"}, {Name: "kept"}, {Name: "new"}}, destinationQueues: []queue{{Name: "kept"}}}
	c := &clusters{t: t, ledger: newLedger()}
	c.ledger.begin(parameter.Adoption{Phase: parameter.Preparing})
	c.ledger.moved("lost", 3)
	c.ledger.moved("kept", 3)
	c.ledger.noteMissing(aligned, nil)
	c.ledger.moved("lost", 2)
	bt.Says(t, c.account("lost").Problem, "lacks 3 of the 5 that it had confirmed: it has deleted the queue")
	if others := c.account("kept").Problem + c.account("new").Problem; others != "" {
		t.Error(others)
	}

	c.ledger = newLedger() // of a node that takes over
	c.ledger.noteMissing(aligned, []string{"lost"})
	bt.Says(t, c.account("lost").Problem, "may have dropped some")
}

func TestQueueThatHasExpiredAtItsSourceIsInTheAccount(t *testing.T) {
	expires := door.Table{"x-expires": int64(1000)}.Describe()
	c := &clusters{t: t, ledger: newLedger()}
	c.ledger.list([]queue{{Name: "withheld", Arguments: expires}, {Name: "waiting", Arguments: expires}, {Name: "empty", Arguments: expires}}, true)
	c.ledger.counted("waiting", 3)
	c.ledger.update("waiting", func(t *tally) { t.countedInSweep = true })
	if due := c.ledger.dueForRenewal(false); !slices.Equal(due, []string{"waiting"}) {
		t.Errorf("after a move, the mover keeps %q", due)
	}
	c.ledger.noteMissing(topology{}, []string{"withheld"})
	c.ledger.list(nil, true)
	for name, want := range map[string]bool{"withheld": true, "waiting": true, "empty": false} {
		if problem := c.account(name).Problem; strings.Contains(problem, "has expired") != want {
			t.Errorf("the account says %q of %s", problem, name)
		}
	}
}

func TestQuorumQueueThatExpiresIsARisk(t *testing.T) {
	e := inventory{snapshot: snapshot{queues: []queue{{Name: "q", Type: quorum, Arguments: door.Table{"x-expires": int64(3_600_000)}.Describe()}}}}
	bt.Says(t, e.accepted(nil), "lets these quorum queues expire")
}
