package amqp

import (
	"testing"

	"warren/dataplane/door"
)

// "Acknowledge everything" is valid while nothing is unacknowledged, so a client can repeat it without end.
func TestTransactionKeepsNoEmptyAcknowledgements(t *testing.T) {
	ch := &channel{tx: &tx{}}
	ch.out.unacked.Add(1, door.Token{})
	for range 100 {
		if err := ch.settle(door.Acked, 0, true); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(ch.tx.settled); n != 1 {
		t.Errorf("the transaction keeps %d settlements for one delivery", n)
	}
}
