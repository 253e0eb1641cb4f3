package session

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// A new binding gets the history once, also through another exchange. If the history cannot be read there is no binding, so that the client
// can try again.
func TestHistoryIsReplayedOnce(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r, ctx := newRig(t), t.Context()
		unreadable := errors.New("no master")
		r.service.cfg.Peek = func(_ context.Context, q *state.Queue, _ int) (all []message.Message, err error) {
			for _, body := range r.queues.Bodies(q.ID) {
				all = append(all, message.Message{Exchange: "h", Properties: []byte{0, 0}, Body: []byte(body)})
			}
			return all, unreadable
		}
		c := r.client()
		must.Succeed(t, c.ExchangeDeclare(ctx, door.ExchangeDeclare{Name: "h", Type: exchange.History, Durable: true}))
		for _, q := range []string{"a", "b"} {
			c.declare(q, nil)
			c.consume(q, q, 0)
		}
		_, err := c.Publish(door.Publish{Mandatory: true, Message: message.Message{Exchange: "h", Properties: []byte{0, 0}, Body: []byte("1")}})
		must.Succeed(t, err)
		c.expect("returned 312 NO_ROUTE 1") // the history is no receiver
		c.publish(0, "", state.HistoryQueue("h"), "smuggled")

		toA := door.Binding{Source: "h", Destination: "a"}
		refused(t, "bind", c.QueueBind(ctx, toA), door.NotFound, "bind again")
		unreadable = nil
		must.Succeed(t, c.QueueBind(ctx, toA))
		c.expect("a: 1")
		must.Succeed(t, c.QueueBind(ctx, toA))
		c.expect()

		must.Succeed(t, c.QueueBind(ctx, door.Binding{Source: "amq.fanout", Destination: "b"}))
		must.Succeed(t, c.ExchangeBind(ctx, door.Binding{Source: "h", Destination: "amq.fanout"}))
		c.expect("b: 1")
		c.publish(0, "h", "", "2")
		c.Flush()
		c.expect("a: 2", "b: 2")
	})
}

// A bind is answered only when the queue has the history, whatever became of an earlier bind.
func TestBindAnswersAfterTheReplay(t *testing.T) {
	for name, tc := range map[string]struct {
		interrupt func(r *rig, cancel context.CancelFunc)
		want      []string
	}{
		"the first bind completes":  {func(*rig, context.CancelFunc) {}, []string{"1"}},
		"its client disconnects":    {func(_ *rig, cancel context.CancelFunc) { cancel() }, []string{"1", "1"}},
		"its queue does not answer": {func(*rig, context.CancelFunc) { time.Sleep(replayTimeout) }, []string{"1", "1"}},
		"its node fails": {func(r *rig, _ context.CancelFunc) {
			r.meta.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "rabbit@b", Incarnation: 1, Reason: state.ReasonFailure}}})
		}, []string{"1", "1"}},
	} {
		t.Run(name, func(t *testing.T) {
			brokertest.Run(t, func(t *testing.T) {
				r := newRig(t)
				r.service.cfg.Peek = func(context.Context, *state.Queue, int) ([]message.Message, error) {
					return []message.Message{{Exchange: "h", Properties: []byte{0, 0}, Body: []byte("1"), Persistent: true}}, nil
				}
				r.other.cfg.Peek = r.service.cfg.Peek
				c := r.client()
				if err := c.ExchangeDeclare(t.Context(), door.ExchangeDeclare{Name: "h", Type: exchange.History, Durable: true}); err != nil {
					t.Fatal(err)
				}
				c.declare("q", nil)
				q, _ := r.service.cfg.Routes.Queue("/", "q")
				r.queues.Hold(q.ID)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				first, second := make(chan error, 1), make(chan error, 1)
				other := r.open(r.connectTo(r.other, "guest"))
				go func() { first <- other.QueueBind(ctx, door.Binding{Source: "h", Destination: "q"}) }()
				time.Sleep(10 * time.Second) // virtual time
				go func() { second <- c.QueueBind(t.Context(), door.Binding{Source: "h", Destination: "q"}) }()
				tc.interrupt(r, cancel)
				time.Sleep(time.Second)
				if len(second) > 0 {
					t.Fatalf("the bind is answered before the history is stored: %v", <-second)
				}
				r.queues.Release(q.ID)
				<-first
				if err, got := <-second, r.queues.Bodies(q.ID); err != nil || !slices.Equal(got, tc.want) {
					t.Errorf("the queue has %q, %v; want %q", got, err, tc.want)
				}
			})
		})
	}
}
