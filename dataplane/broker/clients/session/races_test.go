package session

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// A client that vanishes between its declarations and its consumer leaves what it shares with others, and nothing else.
func TestClientVanishesBeforeItConsumes(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		ctx := context.Background()
		c := r.client()
		for _, d := range []door.QueueDeclare{{Name: "shared", AutoDelete: true}, {Name: "own", AutoDelete: true, Exclusive: true}} {
			if _, err := c.QueueDeclare(ctx, d); err != nil {
				t.Fatal(err)
			}
		}
		c.Close(ctx)
		c.sess.Close(ctx)
		synctest.Wait()
		if _, ok := r.service.cfg.Routes.Queue("/", "shared"); !ok {
			t.Error("an auto-delete queue went before anybody consumed from it")
		}
		if _, ok := r.service.cfg.Routes.Queue("/", "own"); ok {
			t.Error("the exclusive queue is left")
		}
	})
}

// A consumer waits for a queue whose master moves to a node that is not there yet. It ends with its client, and with the queue.
func TestConsumeWithoutAMaster(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		r.queues.Lose("rabbit@b")
		r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "q", Durable: true, Node: "rabbit@b"})
		consume := func(ctx context.Context) (*client, <-chan error) {
			c, done := r.client(), make(chan error, 1)
			go func() { done <- c.Consume(ctx, door.Consume{Queue: "q", Tag: "t"}) }()
			time.Sleep(time.Minute)
			select {
			case err := <-done:
				t.Fatalf("answered without a master: %v", err)
			default:
			}
			return c, done
		}
		ctx, leaves := context.WithCancel(t.Context())
		c, done := consume(ctx)
		leaves()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("the client is gone: %v", err)
		}
		if got := c.sess.Consumers(c.info.ID); len(got) != 0 {
			t.Errorf("still listed: %+v", got)
		}
		_, done = consume(t.Context())
		r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
		refused(t, "the queue is gone", <-done, door.NotFound, "no queue 'q' in vhost '/'")
	})
}

// An operator deletes a queue while a client does: both hear that it is gone, and nobody that it was not there.
func TestDeletedMeanwhile(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		ctx := context.Background()
		c := r.client()
		c.declare("q", nil)
		r.meta.Fail(func(state.Command) error { return state.ErrNotFound }) // another's command was executed just before the client's
		if _, err := c.QueueDelete(ctx, door.QueueDelete{Name: "q"}); err != nil {
			t.Errorf("the client: %v", err)
		}
		q, _ := r.service.cfg.Routes.Queue("/", "q")
		for what, err := range map[string]error{
			"deleted": callError(q, protocol.ErrDeleted), "down": callError(q, protocol.ErrDown), "no failure": callError(q, nil),
		} {
			if (err == nil) != (what == "no failure") {
				t.Errorf("%s: %v", what, err)
			}
		}
	})
}

// A mandatory message is confirmed only if a queue has taken it, also when its queues are deleted while it is on its way.
func TestMandatoryMeetsDeletion(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		must.Succeed(c.t, c.ExchangeDeclare(t.Context(), door.ExchangeDeclare{Name: "x", Type: "fanout"}))
		publish := func(seq uint64, mandatory bool, want string) {
			t.Helper()
			c.declare("doomed", nil)
			must.Succeed(c.t, c.QueueBind(t.Context(), door.Binding{Source: "x", Destination: "doomed"}))
			q, _ := r.service.cfg.Routes.Queue("/", "doomed")
			r.queues.Hold(q.ID)
			_, err := c.Publish(door.Publish{Seq: seq, Mandatory: mandatory, Message: message.Message{Exchange: "x", Properties: []byte{0, 0}}})
			must.Succeed(c.t, err)
			c.Flush()
			c.expect()
			r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "doomed"})
			c.expect(want)
		}
		publish(1, false, "1 true")
		publish(2, true, "2 false")
		c.declare("stays", nil)
		must.Succeed(c.t, c.QueueBind(t.Context(), door.Binding{Source: "x", Destination: "stays"}))
		publish(3, true, "3 true")
	})
}

// A queue does not expire while a declaration of it waits for the cluster, however long that takes.
func TestWaitingDeclarationRenewsQueue(t *testing.T) {
	for _, passive := range []bool{false, true} {
		brokertest.Run(t, func(t *testing.T) {
			r := newRig(t)
			c := r.client()
			args := door.Table{"x-expires": int32(2000)}
			c.declare("q", args)
			c.publish(1, "", "q", "kept")
			c.Flush()
			c.expect("1 true")
			q, _ := r.service.cfg.Routes.Queue("/", "q")
			idle := func() {
				for range 50 {
					time.Sleep(100 * time.Millisecond)
					r.queues.Release(q.ID) // the master looks at its clock
				}
			}
			r.stall = idle
			about, err := c.QueueDeclare(t.Context(), door.QueueDeclare{Name: "q", Passive: passive, Durable: true, Arguments: args})
			if err != nil || about.Messages != 1 {
				t.Fatalf("passive %t: %+v, %v", passive, about, err)
			}
			r.stall = nil
			time.Sleep(3 * time.Second)
			r.queues.Release(q.ID)
			if _, exists := r.service.cfg.Routes.Queue("/", "q"); exists {
				t.Errorf("passive %t: the queue is still renewed after the answer", passive)
			}
		})
	}
}
