package session

import (
	"context"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/state"
)

func replyProperties(t *testing.T, to string) []byte {
	t.Helper()
	b, err := property.Append(nil, property.List{Present: property.ReplyTo, ReplyTo: to})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// request publishes a request and returns the name that its receiver is to reply to.
func request(t *testing.T, c, server *client) string {
	t.Helper()
	p := door.Publish{Message: message.Message{RoutingKey: "requests", Properties: replyProperties(t, replyTo)}}
	if _, err := c.Publish(p); err != nil {
		t.Fatal(err)
	}
	c.Flush()
	got, ok, err := server.Get(context.Background(), "requests", true)
	if err != nil || !ok {
		t.Fatal(ok, err)
	}
	q, err := property.Decode(got.Message.Properties)
	if err != nil {
		t.Fatal(err)
	}
	return q.ReplyTo
}

func TestReplyTo(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		ctx := context.Background()
		server := r.client()
		server.declare("requests", nil)
		for _, c := range []struct {
			name string
			at   *Service
		}{{"on the same node", r.service}, {"on another node", r.other}} {
			k := r.open(r.connectTo(c.at, "guest"))
			refused(t, "a consumer with acknowledgements", k.Consume(ctx, door.Consume{Queue: replyTo, Tag: "t"}), door.PreconditionFailed, "reply consumer cannot acknowledge")
			p := door.Publish{Message: message.Message{RoutingKey: "requests", Properties: replyProperties(t, replyTo)}}
			_, err := k.Publish(p)
			refused(t, "a request without a consumer", err, door.PreconditionFailed, "fast reply consumer does not exist")
			if err := k.Consume(ctx, door.Consume{Queue: replyTo, Tag: "t", NoAck: true}); err != nil {
				t.Fatal(err)
			}
			refused(t, "a second consumer", k.Consume(ctx, door.Consume{Queue: replyTo, Tag: "u", NoAck: true}), door.PreconditionFailed, "reply consumer already set")

			name := request(t, k, server)
			if got, err := server.QueueDeclare(ctx, door.QueueDeclare{Name: name, Passive: true}); err != nil || got.Consumers != 1 {
				t.Errorf("%s: the name is declared: %+v, %v", c.name, got, err)
			}
			server.publish(1, "", name, "answer")
			server.expect("1 true")
			k.expect("t: answer")

			// A client that does not read is not flooded: what it has no room for is dropped, as if the client were gone.
			server.publish(0, "", name, "second")
			server.publish(0, "", name, "dropped")
			k.expect("t: second")
			k.Drained("t", 2, 0)
			server.publish(0, "", name, "after it has read")
			k.expect("t: after it has read")

			if err := k.Cancel(ctx, "t"); err != nil {
				t.Fatal(err)
			}
			if _, err := server.Publish(door.Publish{Mandatory: true, Message: message.Message{RoutingKey: name, Body: []byte("late")}}); err != nil {
				t.Fatal(err)
			}
			server.expect("returned 312 NO_ROUTE late")
			_, err = server.QueueDeclare(ctx, door.QueueDeclare{Name: name, Passive: true})
			refused(t, "the name of a consumer that is gone", err, door.NotFound, "no queue '"+name+"' in vhost '/'")
		}
	})
}

// What only looks like a reply, or like a request for one, is a message like any other.
func TestNoReply(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		server := r.client()
		server.declare("requests", nil)
		k := r.open(r.connectTo(r.other, "guest"))
		if err := k.Consume(context.Background(), door.Consume{Queue: replyTo, Tag: "t", NoAck: true}); err != nil {
			t.Fatal(err)
		}
		name := request(t, k, server)
		r.asked = 0
		server.publish(0, "amq.fanout", name, "to nobody")
		k.expect()
		server.publish(0, "", name, "a reply")
		k.expect("t: a reply")
		if r.asked != 0 {
			t.Error("another node was asked about a reply that need not arrive")
		}
		given := property.List{Present: property.ReplyTo | property.Headers, ReplyTo: "mine", Headers: door.Table{"x": string(replyMark)}}
		p, err := property.Append(nil, given)
		if err != nil {
			t.Fatal(err)
		}
		m := message.Message{Properties: p}
		if err := server.replies.name(&m); err != nil || string(m.Properties) != string(p) {
			t.Errorf("a header with the name of replies: %v", err)
		}
	})
}

// A reply ends with its channel, and with its node.
func TestReplyToNobody(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		ctx := context.Background()
		server := r.client()
		server.declare("requests", nil)
		k := r.open(r.connectTo(r.other, "guest"))
		if err := k.Consume(ctx, door.Consume{Queue: replyTo, Tag: "t", NoAck: true}); err != nil {
			t.Fatal(err)
		}
		name := request(t, k, server)
		k.Close(ctx)
		if r.other.AwaitsReplies(name) {
			t.Error("a closed channel awaits replies")
		}
		r.meta.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "rabbit@b", Incarnation: 1, Reason: state.ReasonFailure}}})
		r.asked = 0
		for _, key := range []string{name, replyToPrefix + "nonsense", replyToPrefix} {
			p := door.Publish{Seq: 1, Mandatory: true, Message: message.Message{RoutingKey: key, Body: []byte("x")}}
			if _, err := server.Publish(p); err != nil {
				t.Fatal(err)
			}
			server.expect("returned 312 NO_ROUTE x", "1 true")
		}
		if r.asked != 0 {
			t.Error("a node that is down was asked")
		}
		if got, err := server.QueueDeclare(ctx, door.QueueDeclare{Name: replyTo, Passive: true}); err != nil || got.Name != replyTo {
			t.Errorf("%+v, %v", got, err)
		}
	})
}

// A reply to a client of another node may wait for that node's answer: what the channel published before leaves first.
func TestReplyDoesNotHoldBackPublishes(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		c.declare("q", nil)
		c.publish(1, "", "q", "x")
		c.publish(0, "", "nosuch", "not a reply")
		c.publish(0, "", replyToPrefix+"x", "a reply")
		c.expect("1 true") // nobody called Flush
	})
}
