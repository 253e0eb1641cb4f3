package amqp

import (
	"context"
	"net"
	"strings"
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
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
		ticket := door.Ticket{Withheld: []string{"q"}, Revoked: valid, Return: func() { close(returned) }}
		if passed {
			broker, ticket.ProxyDialers = newFakeBroker(), append(ticket.ProxyDialers, dialerOf(&nobody), dialerOf(&home))
		}
		_, front := serve(t, broker, Config{Admit: func(context.Context, string) (door.Ticket, error) { return ticket, nil }})
		r := rawDial(t, front)
		r.begin(usualTune, nil)
		r.openChannel(1)
		r.send(1, &codec.QueueDeclare{Queue: "q"})
		expect[*codec.QueueDeclareOk](r)
		r.write(codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{RoutingKey: "q"}), 1, 0, nil))
		r.send(1, &codec.BasicConsume{Queue: "q", ConsumerTag: "c"}, &codec.BasicConsume{NoAck: true}, &codec.BasicGet{Queue: "q"}, &codec.BasicCancel{ConsumerTag: "c"})
		if own, made := expect[*codec.BasicConsumeOk](r), expect[*codec.BasicConsumeOk](r); own.ConsumerTag != "c" || !strings.HasPrefix(made.ConsumerTag, "amq.ctag-") {
			t.Errorf("consumer tags %q and %q", own.ConsumerTag, made.ConsumerTag)
		}
		expect[*codec.BasicGetEmpty](r)
		expect[*codec.BasicCancelOk](r)
		for _, request := range []codec.Method{&codec.QueuePurge{Queue: "q"}, &codec.QueueDelete{Queue: "q", IfEmpty: true}} {
			r.openChannel(2)
			r.send(2, request)
			if m := expect[*codec.ChannelClose](r); m.ReplyCode != door.PreconditionFailed || m.MethodId != uint16(request.ID()) || !strings.Contains(m.ReplyText, "is moving") {
				t.Errorf("passed %v: %T closes the channel with %+v", passed, request, m)
			}
			r.send(2, &codec.ChannelCloseOk{})
		}
		revoke()
		if m := expect[*codec.ConnectionClose](r); m.ReplyCode != door.ConnectionForced {
			t.Errorf("closed with %d %s", m.ReplyCode, m.ReplyText)
		}
		<-returned
		_ = r.nc.Close()
		r = rawDial(t, home)
		r.begin(usualTune, nil)
		r.openChannel(1)
		r.send(1, &codec.QueueDeclare{Queue: "q", Passive: true})
		if m := expect[*codec.QueueDeclareOk](r); m.MessageCount != 1 {
			t.Errorf("passed %v: the queue has %d messages", passed, m.MessageCount)
		}
		r.send(0, &codec.ConnectionClose{})
		expect[*codec.ConnectionCloseOk](r)
	}
}

func TestPassingInACircleIsRefused(t *testing.T) {
	own := make(chan string, 2)
	_, address := serve(t, newFakeBroker(), Config{Admit: func(context.Context, string) (ticket door.Ticket, _ error) {
		ticket.Adopted, ticket.ProxyDialers = true, append(ticket.ProxyDialers, dialerOf(new(<-own)))
		return ticket, nil
	}})
	own <- address
	own <- address
	expectCircle(t, address, nil)
}

func TestAMoverThatReachesItsOwnClusterIsRefused(t *testing.T) {
	_, address := serve(t, newFakeBroker(), Config{Admit: func(context.Context, string) (door.Ticket, error) { return door.Ticket{Adopted: true}, nil }})
	expectCircle(t, address, door.Table{door.ViaProperty: door.ViaMover})
}

func expectCircle(t *testing.T, address string, properties door.Table) {
	t.Helper()
	r := rawDial(t, address)
	r.write([]byte(codec.ProtocolHeader))
	expect[*codec.ConnectionStart](r)
	r.send(0, &codec.ConnectionStartOk{ClientProperties: properties, Mechanism: plain, Response: "\x00guest\x00guest"})
	expect[*codec.ConnectionTune](r)
	r.send(0, new(usualTune), &codec.ConnectionOpen{VirtualHost: "/"})
	if m := expect[*codec.ConnectionClose](r); !strings.Contains(m.ReplyText, "leads back to Warren") {
		t.Errorf("closed with %d %s", m.ReplyCode, m.ReplyText)
	}
}
