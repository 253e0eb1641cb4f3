package amqp

import (
	"context"
	"net"
	"strings"
	"testing"
)

func dialerOf(address *string) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) { return (&net.Dialer{}).DialContext(ctx, "tcp", *address) }
}

// A withheld queue takes messages and gives none, whether it is here or elsewhere. A revoked ticket comes back although the client never answers.
func TestTickets(t *testing.T) {
	for _, passed := range []bool{false, true} {
		broker, nobody, returned := newFakeBroker(), "127.0.0.1:1", make(chan struct{})
		_, home := serve(t, broker, Config{})
		valid, revoke := context.WithCancel(t.Context())
		ticket := Ticket{Withheld: []string{"q"}, Revoked: valid, Return: func() { close(returned) }}
		if passed {
			broker, ticket.Elsewhere = newFakeBroker(), append(ticket.Elsewhere, dialerOf(&nobody), dialerOf(&home))
		}
		_, front := serve(t, broker, Config{Admit: func(context.Context, string) (Ticket, error) { return ticket, nil }})
		r := rawDial(t, front)
		r.begin(usualTune, nil)
		r.openChannel(1)
		r.send(1, &queueDeclare{Queue: "q"})
		expect[*queueDeclareOk](r)
		r.write(appendHeaderFrame(appendMethodFrame(nil, 1, &basicPublish{RoutingKey: "q"}), 1, 0, nil))
		r.send(1, &basicConsume{Queue: "q", ConsumerTag: "c"}, &basicConsume{NoAck: true}, &basicGet{Queue: "q"}, &basicCancel{ConsumerTag: "c"})
		if own, made := expect[*basicConsumeOk](r), expect[*basicConsumeOk](r); own.ConsumerTag != "c" || !strings.HasPrefix(made.ConsumerTag, "amq.ctag-") {
			t.Errorf("consumer tags %q and %q", own.ConsumerTag, made.ConsumerTag)
		}
		expect[*basicGetEmpty](r)
		expect[*basicCancelOk](r)
		for _, request := range []method{&queuePurge{Queue: "q"}, &queueDelete{Queue: "q", IfEmpty: true}} {
			r.openChannel(2)
			r.send(2, request)
			if m := expect[*channelClose](r); m.ReplyCode != PreconditionFailed || m.MethodId != uint16(request.id()) || !strings.Contains(m.ReplyText, "is moving") {
				t.Errorf("passed %v: %T closes the channel with %+v", passed, request, m)
			}
			r.send(2, &channelCloseOk{})
		}
		revoke()
		if m := expect[*connectionClose](r); m.ReplyCode != ConnectionForced {
			t.Errorf("closed with %d %s", m.ReplyCode, m.ReplyText)
		}
		<-returned
		_ = r.nc.Close()
		r = rawDial(t, home)
		r.begin(usualTune, nil)
		r.openChannel(1)
		r.send(1, &queueDeclare{Queue: "q", Passive: true})
		if m := expect[*queueDeclareOk](r); m.MessageCount != 1 {
			t.Errorf("passed %v: the queue has %d messages", passed, m.MessageCount)
		}
		r.send(0, &connectionClose{})
		expect[*connectionCloseOk](r)
	}
}

func TestPassingInACircleIsRefused(t *testing.T) {
	own := make(chan string, 2)
	_, address := serve(t, newFakeBroker(), Config{Admit: func(context.Context, string) (ticket Ticket, _ error) {
		ticket.Adopted, ticket.Elsewhere = true, append(ticket.Elsewhere, dialerOf(new(<-own)))
		return ticket, nil
	}})
	own <- address
	own <- address
	expectCircle(t, address, nil)
}

func TestAMoverThatReachesItsOwnClusterIsRefused(t *testing.T) {
	_, address := serve(t, newFakeBroker(), Config{Admit: func(context.Context, string) (Ticket, error) { return Ticket{Adopted: true}, nil }})
	expectCircle(t, address, Table{ViaProperty: ViaMover})
}

func expectCircle(t *testing.T, address string, properties Table) {
	t.Helper()
	r := rawDial(t, address)
	r.write([]byte(protocolHeader))
	expect[*connectionStart](r)
	r.send(0, &connectionStartOk{ClientProperties: properties, Mechanism: plain, Response: "\x00guest\x00guest"})
	expect[*connectionTune](r)
	r.send(0, new(usualTune), &connectionOpen{VirtualHost: "/"})
	if m := expect[*connectionClose](r); !strings.Contains(m.ReplyText, "leads back to Warren") {
		t.Errorf("closed with %d %s", m.ReplyCode, m.ReplyText)
	}
}
