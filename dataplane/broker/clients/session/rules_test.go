package session

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// withQueue runs a test with a client that has declared the queue q.
func withQueue(t *testing.T, test func(t *testing.T, r *rig, c *client)) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		c.declare("q", nil)
		test(t, r, c)
	})
}

// A mover's messages go to the queue that it declared last, whatever their exchange is. A client that claims to be one gains nothing.
func TestOnlyMoversBypassRouting(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		claim := func(u door.User) *client {
			s, err := r.service.Open(door.ConnectionInfo{User: u, VHost: "/", ClientProperties: door.Table{door.ViaProperty: door.ViaMover}})
			must.Succeed(c.t, err)
			k := r.open(s)
			k.declare("earlier", nil)
			k.declare("q", nil)
			return k
		}
		c.consume("q", "t", 0)
		p := door.Publish{Message: message.Message{Exchange: "gone", Properties: []byte{0, 0}}}
		refused(t, "an impostor", claim(door.User{Name: "guest"}).Check(p), door.NotFound, "no exchange 'gone'")

		mover := claim(door.User{System: true})
		mover.publish(1, "gone", "k", "x")
		mover.Flush()
		mover.expect("1 true")
		c.expect("t: x")

		_, err := c.QueueDelete(t.Context(), door.QueueDelete{Name: "q"})
		must.Succeed(c.t, err)
		_, err = mover.Publish(p)
		refused(t, "after the queue was deleted", err, door.NotFound, "no queue 'q'") // a confirm would lose the message
	})
}

// behind is a node that learns of other nodes' changes only when it catches up.
type behind struct {
	node
	catchUp func() error
}

func (b behind) CatchUp(context.Context) error { return b.catchUp() }
func (b behind) Refresh(context.Context) error { return b.catchUp() }

// A node neither refuses a declaration nor confirms a deletion from metadata that may be stale.
func TestStaleMetadataDecideNothing(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		ctx, noLeader, transient := t.Context(), errors.New("no leader"), door.QueueDeclare{Name: "q"}
		r.service.cfg.Node = behind{node{r}, func() error { return noLeader }}
		if _, err := c.QueueDeclare(ctx, transient); !errors.Is(err, noLeader) {
			t.Errorf("declare: %v", err)
		}
		if _, err := c.QueueDelete(ctx, door.QueueDelete{Name: "unknown"}); !errors.Is(err, noLeader) {
			t.Errorf("delete: %v", err)
		}
		if err := c.ExchangeDeclare(ctx, door.ExchangeDeclare{Name: "amq.topic", Passive: true}); !errors.Is(err, noLeader) {
			t.Errorf("passive declaration of an exchange: %v", err)
		}

		elsewhere := r.open(r.connectTo(r.other, "guest"))
		r.service.cfg.Node = behind{node{r}, func() error {
			_, err := elsewhere.QueueDelete(ctx, door.QueueDelete{Name: "q"})
			return err
		}}
		_, err := c.QueueDeclare(ctx, transient)
		must.Succeed(c.t, err)

		r.service.cfg.Node = behind{node{r}, func() error {
			r.meta.Declare("late", brokertest.Self)
			return nil
		}}
		_, err = c.QueueDelete(ctx, door.QueueDelete{Name: "late"})
		if _, exists := r.service.cfg.Routes.Queue("/", "late"); exists || err != nil {
			t.Errorf("the queue still exists: %v, %v", exists, err)
		}
	})
}

func TestInvalidExchangesAreNotCreated(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		before := r.meta.Applied()
		refused(t, "type", c.ExchangeDeclare(t.Context(), door.ExchangeDeclare{Name: "x", Type: "round"}), door.PreconditionFailed,
			"unknown exchange type")
		d := door.ExchangeDeclare{Name: "x", Type: exchange.History, Arguments: door.Table{"x-recent-history-length": int32(0)}}
		refused(t, "length", c.ExchangeDeclare(t.Context(), d), door.PreconditionFailed, "must be an integer from 1")
		if r.meta.Applied() != before {
			t.Error("the metadata changed")
		}
	})
}

func TestUnbindFromNothing(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		b := door.Binding{Source: "gone", Destination: "q"}
		must.Succeed(c.t, c.QueueUnbind(t.Context(), b))
		r.meta.Fail(func(state.Command) error { return &state.Error{Code: state.CodeNotFound} })
		must.Succeed(c.t, c.QueueUnbind(t.Context(), b))
		r.meta.Fail(func(state.Command) error { return &state.Error{Code: state.CodeNoNode} })
		if c.QueueUnbind(t.Context(), b) == nil {
			t.Error("another refusal was taken for success")
		}
	})
}

// Operators see a channel's consumers by tag, without those that were refused or cancelled.
func TestListOfConsumers(t *testing.T) {
	withQueue(t, func(t *testing.T, _ *rig, c *client) {
		for _, tag := range strings.Split("dbeac", "") {
			c.consume("q", tag, 0)
		}
		must.Succeed(c.t, c.Cancel(t.Context(), "c"))
		stream := door.Consume{Queue: "q", Tag: "s", Arguments: door.Table{"x-stream-offset": "first"}}
		refused(t, "an offset", c.Consume(t.Context(), stream), door.PreconditionFailed, "x-stream-offset")
		tags := ""
		for _, k := range c.sess.Consumers(c.info.ID) {
			tags += k.Tag
		}
		if tags != "abde" {
			t.Errorf("consumers %q", tags)
		}
	})
}

func TestForgedReplyNameIsNoQueue(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		for _, rest := range []string{"!", "AAAA", "lQ"} { // not base64, not an array, truncated
			_, err := c.QueueDeclare(t.Context(), door.QueueDeclare{Name: replyToPrefix + rest})
			refused(t, rest, err, door.NotFound, "no queue")
		}
		if r.asked > 0 {
			t.Error("another node was asked")
		}
	})
}

// A history is replayed no faster than its destination stores it, and the wait ends with the channel.
func TestReplayWaitsForTheQueue(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		history, body := make([]message.Message, 40), make([]byte, 1<<20)
		for i := range history {
			history[i] = message.Message{Properties: []byte{0, 0}, Body: body}
		}
		r.service.cfg.Peek = func(context.Context, *state.Queue, int) ([]message.Message, error) { return history, nil }
		must.Succeed(c.t, c.ExchangeDeclare(t.Context(), door.ExchangeDeclare{Name: "h", Type: exchange.History}))
		q, _ := r.service.cfg.Routes.Queue("/", "q")
		r.queues.Hold(q.ID)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := c.QueueBind(ctx, door.Binding{Source: "h", Destination: "q"}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("bind: %v", err)
		}
	})
}

// The depth of a queue whose master does not answer is an error, not zero.
func TestDeclareWithoutAnAnswer(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		r.queues.Lose(brokertest.Self)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got, err := c.QueueDeclare(ctx, door.QueueDeclare{Name: "q", Passive: true}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%+v, %v", got, err)
		}
	})
}

// Only a mandatory message that reaches nobody is returned.
func TestWhatIsNotReturned(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		mandatory := func(exchange, key string) {
			_, err := c.Publish(door.Publish{Mandatory: true, Message: message.Message{Exchange: exchange, RoutingKey: key, Properties: []byte{0, 0}}})
			must.Succeed(c.t, err)
		}
		must.Succeed(c.t, c.ExchangeDeclare(t.Context(), door.ExchangeDeclare{Name: "h", Type: exchange.History}))
		must.Succeed(c.t, c.QueueBind(t.Context(), door.Binding{Source: "amq.fanout", Destination: "q"}))
		c.publish(0, "h", "", "only remembered")
		mandatory("", "q")
		mandatory("amq.fanout", "")
		c.declare("requests", nil)
		for _, at := range []*Service{r.service, r.other} {
			k := r.open(r.connectTo(at, "guest"))
			must.Succeed(k.t, k.Consume(t.Context(), door.Consume{Queue: replyTo, Tag: "t", NoAck: true}))
			mandatory("", request(t, k, c))
			k.expect("t: ")
		}
		c.expect()
	})
}

// Other consumers of a channel give its reply consumer no room, and its name ends with it.
func TestReplyConsumerIsOnItsOwn(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		c.declare("requests", nil)
		c.consume("q", "other", 0)
		must.Succeed(c.t, c.Consume(t.Context(), door.Consume{Queue: replyTo, Tag: "t", NoAck: true}))
		name := request(t, c, c)
		for _, body := range []string{"1", "2", "3"} {
			c.publish(0, "", name, body)
			c.Drained("other", 1, 0)
		}
		c.expect("t: 1", "t: 2")
		must.Succeed(c.t, c.Cancel(t.Context(), "t"))
		if n := len(r.service.replies.byName); n > 0 {
			t.Errorf("%d names are left", n)
		}
	})
}

// Cancelling one consumer returns only its own deliveries, and a real redelivery is counted.
func TestCancelUnderGlobalPrefetch(t *testing.T) {
	withQueue(t, func(t *testing.T, _ *rig, c *client) {
		must.Succeed(c.t, c.Qos(t.Context(), 1))
		for _, q := range []string{"a", "b", "c"} {
			c.declare(q, nil)
			c.consume(q, q, 0)
			c.publish(0, "", q, q)
			c.Flush()
			synctest.Wait()
		}
		must.Succeed(c.t, c.Cancel(t.Context(), "b"))
		c.expect("a: a")
		c.settle(door.Acked, "a")
		c.expect("c: c")
		c.settle(door.Requeued, "c")
		c.expect("c: c")
		if n := counts(c.sess.MessageStats(c.info.ID))[info.Redelivered]; n != 1 {
			t.Errorf("%d redeliveries, want 1", n)
		}
	})
}

// Only the first consumer of an auto-delete queue needs a metadata leader.
func TestConsumersNeedNoLeader(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		_, err := c.QueueDeclare(t.Context(), door.QueueDeclare{Name: "auto", AutoDelete: true})
		must.Succeed(c.t, err)
		c.consume("auto", "first", 0)
		r.meta.Fail(func(state.Command) error { return errors.New("no leader") })
		c.consume("auto", "second", 0)
		c.consume("q", "third", 0)
	})
}

// An exclusive queue is deleted however long the cluster has no leader.
func TestOrphanOutlastsAnOutage(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		_, err := c.QueueDeclare(t.Context(), door.QueueDeclare{Name: "own", Exclusive: true})
		must.Succeed(c.t, err)
		r.meta.Fail(func(state.Command) error { return errors.New("no leader") })
		c.sess.Close(t.Context())
		time.AfterFunc(2*orphanWatch, func() { r.meta.Fail(nil) })
		ctx, cancel := context.WithTimeout(t.Context(), 3*orphanWatch)
		defer cancel()
		r.service.DeleteOrphans(ctx)
		if _, left := r.service.cfg.Routes.Queue("/", "own"); left {
			t.Error("the queue is still there")
		}
	})
}

// A message whose further routing keys cannot be read is refused, with and without topic permissions.
func TestUnreadableRoutingKeys(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		cc, err := property.Append(nil, property.List{Present: property.Headers, Headers: door.Table{"CC": "secret"}})
		must.Succeed(c.t, err)
		s, err := r.service.Open(door.ConnectionInfo{User: door.User{Rights: &openRights{}}, VHost: "/"})
		must.Succeed(c.t, err)
		for _, k := range []*client{c, r.open(s)} {
			_, err := k.Publish(door.Publish{Message: message.Message{Exchange: "amq.topic", Properties: cc}})
			refused(t, "publish", err, door.PreconditionFailed, "unacceptable_type_in_header")
		}
	})
}
