package clients

import (
	"errors"
	"slices"
	"testing"
	"time"

	client "github.com/rabbitmq/amqp091-go"

	"warren/metadata/state"
)

// What a real client sees of the rules that package session has, through the AMQP server as a node configures it.

func (r *rig) channel() *client.Channel {
	r.t.Helper()
	ch, err := r.connect().Channel()
	if err != nil {
		r.t.Fatal(err)
	}
	return ch
}

func (r *rig) declare(ch *client.Channel, names ...string) {
	r.t.Helper()
	for _, name := range names {
		if _, err := ch.QueueDeclare(name, true, false, false, false, nil); err != nil {
			r.t.Fatalf("declare %s: %v", name, err)
		}
	}
}

func publish(t *testing.T, ch *client.Channel, key, body, replyTo string) {
	t.Helper()
	if err := ch.Publish("", key, false, false, client.Publishing{Body: []byte(body), ReplyTo: replyTo}); err != nil {
		t.Fatalf("publish %s: %v", body, err)
	}
}

func next(t *testing.T, ds <-chan client.Delivery) client.Delivery {
	t.Helper()
	select {
	case d, open := <-ds:
		if !open {
			t.Fatal("the consumer has ended")
		}
		return d
	case <-time.After(time.Minute):
		t.Fatal("nothing is delivered")
	}
	return client.Delivery{}
}

// closed checks with which exception the server answered.
func closed(t *testing.T, what string, err error, code int) {
	t.Helper()
	var e *client.Error
	if !errors.As(err, &e) || e.Code != code {
		t.Errorf("%s: %v, want exception %d", what, err, code)
	}
}

// A limit of the whole channel holds for its consumers together, and what exceeds it stays in the queue for others.
func TestClientWithGlobalPrefetch(t *testing.T) {
	r := newRig(t)
	r.start()
	ch := r.channel()
	r.declare(ch, "a", "b")
	if err := ch.Qos(2, 0, true); err != nil {
		t.Fatal(err)
	}
	for _, body := range []string{"1", "2", "3"} {
		publish(t, ch, "a", "a"+body, "")
		publish(t, ch, "b", "b"+body, "")
	}
	all := make(chan client.Delivery)
	for _, q := range []string{"a", "b"} {
		ds, err := ch.Consume(q, q, false, false, false, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for d := range ds {
				all <- d
			}
		}()
	}
	var got []string
	open := []client.Delivery{next(t, all), next(t, all)}
	for len(got) < 6 {
		if len(got) < 4 {
			select {
			case d := <-all:
				t.Fatalf("%s is delivered beyond the channel's limit", d.Body)
			default:
			}
		}
		d := open[0]
		if err := d.Ack(false); err != nil {
			t.Fatal(err)
		}
		got = append(got, string(d.Body))
		open = open[1:]
		if len(got)+len(open) < 6 {
			open = append(open, next(t, all))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, []string{"a1", "a2", "a3", "b1", "b2", "b3"}) {
		t.Errorf("delivered: %v", got)
	}
}

func TestClientWithReplyTo(t *testing.T) {
	r := newRig(t)
	r.start()
	requester, server := r.channel(), r.channel()
	r.declare(server, "requests")
	replies, err := requester.Consume("amq.rabbitmq.reply-to", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	requests, err := server.Consume("requests", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	publish(t, requester, "requests", "how much?", "amq.rabbitmq.reply-to")
	publish(t, server, next(t, requests).ReplyTo, "42", "")
	if d := next(t, replies); string(d.Body) != "42" {
		t.Errorf("the answer is %q", d.Body)
	}
}

// Who breaks a rule loses the channel with RabbitMQ's exception, and keeps the connection.
func TestClientIsRefused(t *testing.T) {
	r := newRig(t)
	r.start()
	r.meta.Must(&state.PutUser{User: state.User{Name: "u", PasswordHash: state.HashPassword([4]byte{7}, "p")}})
	r.meta.Must(&state.SetPermission{Permission: state.Permission{User: "u", Vhost: "/", Configure: "^mine", Write: "^mine", Read: "^mine"}})
	owner := r.channel()
	r.declare(owner, "q")
	if _, err := owner.QueueDeclare("locked", false, false, true, false, nil); err != nil {
		t.Fatal(err)
	}
	guest := r.connect()
	restricted, err := r.dial("u", "p")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what string
		on   *client.Connection
		code int
		do   func(*client.Channel) error
	}{
		{"a queue declared again with another argument", guest, client.PreconditionFailed, func(ch *client.Channel) error {
			_, err := ch.QueueDeclare("q", true, false, false, false, client.Table{"x-max-length": int32(1)})
			return err
		}},
		{"an argument that means nothing", guest, client.PreconditionFailed, func(ch *client.Channel) error {
			_, err := ch.QueueDeclare("new", true, false, false, false, client.Table{"x-overflow": "up"})
			return err
		}},
		{"another connection's exclusive queue", guest, client.ResourceLocked, func(ch *client.Channel) error {
			_, err := ch.Consume("locked", "", false, false, false, false, nil)
			return err
		}},
		{"a queue that is not there", guest, client.NotFound, func(ch *client.Channel) error {
			_, _, err := ch.Get("nosuch", true)
			return err
		}},
		{"a queue that the user may not read", restricted, client.AccessRefused, func(ch *client.Channel) error {
			_, _, err := ch.Get("q", true)
			return err
		}},
		{"a queue that the user may not make", restricted, client.AccessRefused, func(ch *client.Channel) error {
			_, err := ch.QueueDeclare("yours", true, false, false, false, nil)
			return err
		}},
	} {
		ch, err := c.on.Channel()
		if err != nil {
			t.Fatalf("%s: the connection is gone: %v", c.what, err)
		}
		closed(t, c.what, c.do(ch), c.code)
	}
}

// A transaction reaches all its queues, or none before its commit.
func TestClientWithTransaction(t *testing.T) {
	r := newRig(t)
	r.start()
	ch := r.channel()
	r.declare(ch, "a", "b")
	if err := ch.Tx(); err != nil {
		t.Fatal(err)
	}
	messages := func() (n [2]int) {
		t.Helper()
		for i, name := range []string{"a", "b"} {
			q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
			if err != nil {
				t.Fatal(err)
			}
			n[i] = q.Messages
		}
		return n
	}
	publish(t, ch, "a", "1", "")
	if err := ch.TxRollback(); err != nil {
		t.Fatal(err)
	}
	publish(t, ch, "a", "2", "")
	publish(t, ch, "b", "3", "")
	if n := messages(); n != [2]int{} {
		t.Errorf("%v messages before the commit", n)
	}
	if err := ch.TxCommit(); err != nil {
		t.Fatal(err)
	}
	if n := messages(); n != [2]int{1, 1} {
		t.Errorf("%v messages after the commit", n)
	}
}

// An exclusive queue is gone when its connection's close is answered; a consumer of a queue that somebody deletes is told.
func TestClientsQueuesEnd(t *testing.T) {
	r := newRig(t)
	r.start()
	c := r.connect()
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("mine", false, false, true, false, nil); err != nil {
		t.Fatal(err)
	}
	other := r.channel()
	r.declare(other, "q")
	if _, err := ch.Consume("q", "t", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	cancelled := ch.NotifyCancel(make(chan string, 1))
	if _, err := other.QueueDelete("q", false, false, false); err != nil {
		t.Fatal(err)
	}
	select {
	case tag := <-cancelled:
		if tag != "t" {
			t.Errorf("%s is cancelled", tag)
		}
	case <-time.After(time.Minute):
		t.Fatal("the consumer of a deleted queue is not told")
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	_, err = other.QueueDeclarePassive("mine", false, false, true, false, nil)
	closed(t, "the exclusive queue of a closed connection", err, client.NotFound)
}
