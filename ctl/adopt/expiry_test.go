package adopt

import (
	"testing"

	bt "warren/dataplane/broker/bridge/bridgetest"
)

func TestQueueThatTheDestinationHasLostIsInTheAccount(t *testing.T) {
	aligned := topology{Queues: []queue{{Name: "lost"}, {Name: "kept"}, {Name: "new"}}, there: []queue{{Name: "kept"}}}
	c := &clusters{t: t, ledger: newLedger()}
	c.ledger.begin(true, true)
	c.ledger.moved("lost", 3)
	c.ledger.moved("kept", 3)
	c.ledger.noteMissing(aligned, nil)
	c.ledger.moved("lost", 2)
	bt.Says(t, c.account("lost").Problem, "dropped 3 of the 5 that it had confirmed: it has deleted the queue")
	if others := c.account("kept").Problem + c.account("new").Problem; others != "" {
		t.Error(others)
	}

	c.ledger = newLedger() // of a node that takes over
	c.ledger.noteMissing(aligned, []string{"lost"})
	bt.Says(t, c.account("lost").Problem, "may have dropped some")
}
