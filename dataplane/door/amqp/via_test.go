package amqp

import (
	"context"
	"testing"

	"warren/dataplane/door"
)

func TestOtherBrokerLearnsTheAddressOfAPassedClient(t *testing.T) {
	old, home := serve(t, newFakeBroker(), Config{})
	var ticket door.Ticket
	ticket.ProxyDialers = append(ticket.ProxyDialers, dialerOf(&home))
	_, front := serve(t, newFakeBroker(), Config{Admit: func(context.Context, string) (door.Ticket, error) { return ticket, nil }})
	r := rawDial(t, front)
	r.begin(usualTune, nil)
	r.openChannel(1)
	if listed := old.Connections(); len(listed) != 1 || listed[0].ClientProperties["warren.via"] != r.nc.LocalAddr().String() {
		t.Errorf("the other broker lists %+v, want the client at %s", listed, r.nc.LocalAddr())
	}
}
