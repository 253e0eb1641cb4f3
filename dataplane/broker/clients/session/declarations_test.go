package session

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/door"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

func TestQueueDeclare(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		ctx := context.Background()
		_, err := c.QueueDeclare(ctx, door.QueueDeclare{Name: "q", Passive: true})
		refused(t, "passive, not there", err, door.NotFound, "no queue 'q' in vhost '/'")
		c.declare("q", door.Table{"x-max-length": int32(9)})
		c.publish(1, "", "q", "x")
		c.Flush()
		c.expect("1 true")
		c.consume("q", "t", 1)
		c.publish(2, "", "q", "y")
		c.Flush()
		c.expect("t: x", "2 true")
		got, err := c.QueueDeclare(ctx, door.QueueDeclare{Name: "q", Passive: true})
		if err != nil || got != (door.QueueInfo{Name: "q", Messages: 1, Consumers: 1}) {
			t.Errorf("passive: %+v, %v", got, err)
		}
		_, err = c.QueueDeclare(ctx, door.QueueDeclare{Name: "q", Durable: true, Arguments: door.Table{"x-max-length": int32(8)}})
		refused(t, "another length", err, door.PreconditionFailed, "inequivalent arg 'x-max-length' for queue 'q' in vhost '/': received '8' but current is '9'")
		_, err = c.QueueDeclare(ctx, door.QueueDeclare{Name: "new", Arguments: door.Table{"x-max-length": "x"}})
		refused(t, "a length that is no number", err, door.PreconditionFailed, "invalid arg 'x-max-length'")
		failed := errors.New("no leader")
		r.meta.Fail(func(state.Command) error { return failed })
		if _, err := c.QueueDeclare(ctx, door.QueueDeclare{Name: "new"}); !errors.Is(err, failed) {
			t.Errorf("without a leader: %v", err)
		}
	})
}

func TestRefusedDeclarationHasARemedyForTheLog(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		c := newRig(t).client()
		c.declare("q", nil)
		for want, d := range map[string]door.QueueDeclare{
			"change the queue with rabbitmqctl alter_queue": {Name: "q", Durable: true, Arguments: door.Table{"x-max-length": int32(8)}},
			"alter_queue cannot make the queue admit":       {Name: "q", Durable: true, AutoDelete: true},
		} {
			_, err := c.QueueDeclare(context.Background(), d)
			refusal, _ := door.AsError(err)
			if !strings.Contains(refusal.Remedy, want) || strings.Contains(refusal.Error(), "alter_queue") {
				t.Errorf("the client is told %q and the log %q, want %q only in the log", refusal, refusal.Remedy, want)
			}
		}
	})
}

func TestQueueDelete(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		ctx := context.Background()
		c.declare("q", nil)
		c.publish(1, "", "q", "x")
		c.Flush()
		c.expect("1 true")
		_, err := c.QueueDelete(ctx, door.QueueDelete{Name: "q", IfEmpty: true})
		refused(t, "if-empty", err, door.PreconditionFailed, "queue 'q' in vhost '/' not empty")
		c.consume("q", "t", 0)
		c.expect("t: x")
		_, err = c.QueueDelete(ctx, door.QueueDelete{Name: "q", IfUnused: true})
		refused(t, "if-unused", err, door.PreconditionFailed, "queue 'q' in vhost '/' in use")
		c.publish(2, "", "q", "y")
		c.Flush()
		c.expect("2 true", "t: y")

		// While the metadata decide, the queue takes nothing; it goes on if they refuse.
		failed := errors.New("no leader")
		r.meta.Fail(func(state.Command) error { return failed })
		if _, err := c.QueueDelete(ctx, door.QueueDelete{Name: "q"}); !errors.Is(err, failed) {
			t.Errorf("without a leader: %v", err)
		}
		r.meta.Fail(nil)
		c.publish(3, "", "q", "z")
		c.Flush()
		c.expect("3 true", "t: z")

		c.settle(door.Requeued, "x", "y", "z")
		c.expect("t: x", "t: y", "t: z")
		if err := c.Cancel(ctx, "t"); err != nil {
			t.Fatal(err)
		}
		c.settle(door.Requeued, "x", "y", "z")
		if n, err := c.QueueDelete(ctx, door.QueueDelete{Name: "q"}); n != 3 || err != nil {
			t.Errorf("deleted %d messages, %v", n, err)
		}
		if n, err := c.QueueDelete(ctx, door.QueueDelete{Name: "q"}); n != 0 || err != nil {
			t.Errorf("again: %d, %v", n, err)
		}
	})
}

// A queue that has no master can be deleted, but nobody knows whether it is empty.
func TestQueueIsDown(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		ctx := context.Background()
		r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "q", Durable: true, Node: "rabbit@b"})
		r.meta.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "rabbit@b", Incarnation: 1, Reason: state.ReasonFailure}}})
		_, err := c.QueueDeclare(ctx, door.QueueDeclare{Name: "q", Passive: true})
		refused(t, "declare", err, door.NotFound, "home node 'rabbit@b' of durable queue 'q' in vhost '/' is down or inaccessible")
		_, _, err = c.Get(ctx, "q", true)
		refused(t, "get", err, door.NotFound, "is down or inaccessible")
		_, err = c.QueueDelete(ctx, door.QueueDelete{Name: "q", IfEmpty: true})
		refused(t, "delete if empty", err, door.PreconditionFailed, "cannot check whether it is empty")
		if _, err := c.QueueDelete(ctx, door.QueueDelete{Name: "q"}); err != nil {
			t.Errorf("delete: %v", err)
		}
	})
}

// An exclusive queue is its connection's alone, and goes with it.
func TestExclusiveQueues(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		owner, other := r.client(), r.client()
		ctx := context.Background()
		if _, err := owner.QueueDeclare(ctx, door.QueueDeclare{Name: "mine", Exclusive: true}); err != nil {
			t.Fatal(err)
		}
		second := r.open(owner.sess)
		if _, err := second.QueueDeclare(ctx, door.QueueDeclare{Name: "mine", Exclusive: true}); err != nil {
			t.Errorf("another channel of the same connection: %v", err)
		}
		const lockedError = "cannot obtain exclusive access to locked queue 'mine' in vhost '/'"
		_, err := other.QueueDeclare(ctx, door.QueueDeclare{Name: "mine", Exclusive: true})
		refused(t, "declare", err, door.ResourceLocked, lockedError)
		_, err = other.QueueDeclare(ctx, door.QueueDeclare{Name: "mine", Passive: true})
		refused(t, "declare passively", err, door.ResourceLocked, lockedError)
		refused(t, "consume", other.Consume(ctx, door.Consume{Queue: "mine", Tag: "t"}), door.ResourceLocked, lockedError)
		_, _, err = other.Get(ctx, "mine", true)
		refused(t, "get", err, door.ResourceLocked, lockedError)
		_, err = other.QueuePurge(ctx, "mine")
		refused(t, "purge", err, door.ResourceLocked, lockedError)
		_, err = other.QueueDelete(ctx, door.QueueDelete{Name: "mine"})
		refused(t, "delete", err, door.ResourceLocked, lockedError)
		refused(t, "bind", other.QueueBind(ctx, door.Binding{Source: "amq.direct", Destination: "mine"}), door.ResourceLocked, lockedError)

		other.sess.Close(ctx)
		if _, ok := r.service.cfg.Routes.Queue("/", "mine"); !ok {
			t.Error("the queue went with another connection")
		}
		owner.declare("shared", nil)
		for i := range 3 * maxConcurrentDeletions { // more than are deleted at a time
			if _, err := owner.QueueDeclare(ctx, door.QueueDeclare{Name: fmt.Sprint(i), Exclusive: true}); err != nil {
				t.Fatal(err)
			}
		}
		owner.sess.Close(ctx)
		r.meta.View(func(s *state.State) {
			if left := s.Queues(); len(left) != 1 || left[0].Name != "shared" {
				t.Errorf("%d queues are left after their connection", len(left))
			}
		})
	})
}

// An auto-delete queue goes with its last consumer, also if its master learns of that consumer only from the metadata.
func TestAutoDelete(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		ctx := context.Background()
		c := r.client()
		if _, err := c.QueueDeclare(ctx, door.QueueDeclare{Name: "q", AutoDelete: true}); err != nil {
			t.Fatal(err)
		}
		c.consume("q", "t", 0)
		q, _ := r.service.cfg.Routes.Queue("/", "q")
		if !q.HadConsumers {
			t.Error("the metadata do not know that the queue had a consumer")
		}
		if _, _, err := r.service.DeleteQueue(ctx, q, Deletion{IfUnused: true}); !errors.Is(err, protocol.ErrInUse) {
			t.Errorf("delete a queue that is used: %v", err)
		}
		c.Close(ctx) // a client that then declares the queue gets a new one
		if _, ok := r.service.cfg.Routes.Queue("/", "q"); ok {
			t.Error("the queue is still there")
		}
		if err := r.service.NoteConsumer(ctx, q); err != nil {
			t.Errorf("a consumer of a queue that is gone: %v", err)
		}
	})
}

func TestDeclarationOutlivesADeletion(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		ctx := context.Background()
		c := r.client()
		c.declare("q", nil)
		old, _ := r.service.cfg.Routes.Queue("/", "q")
		deleter := r.service.cfg.Queues.NewInternalChannel(nil)
		defer deleter.Close(ctx)
		if _, err := deleter.PrepareDelete(ctx, r.service.proxy(old), false, false); err != nil {
			t.Fatal(err)
		}
		answered := make(chan error)
		go func() {
			_, err := c.QueueDeclare(ctx, door.QueueDeclare{Name: "q", Durable: old.Durable})
			answered <- err
		}()
		synctest.Wait()
		if _, err := r.service.cfg.Node.Propose(ctx, &state.DeleteQueue{Vhost: "/", Name: "q", ID: old.ID}); err != nil {
			t.Fatal(err)
		}
		if err := <-answered; err != nil {
			t.Fatalf("the declaration is refused: %v", err)
		}
		if q, ok := r.service.cfg.Routes.Queue("/", "q"); !ok || q.ID == old.ID {
			t.Error("there is no new queue")
		}
	})
}

func TestOperatorsQueues(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		ctx := context.Background()
		c.declare("q", nil)
		c.publish(1, "", "q", "x")
		c.Flush()
		c.expect("1 true")
		q, _ := r.service.cfg.Routes.Queue("/", "q")
		if _, _, err := r.service.DeleteQueue(ctx, q, Deletion{IfEmpty: true}); !errors.Is(err, protocol.ErrNotEmpty) {
			t.Errorf("delete if empty: %v", err)
		}
		if n, err := r.service.PurgeQueue(ctx, q, removals.Broker); n != 1 || err != nil {
			t.Errorf("purged %d, %v", n, err)
		}
		if n, _, err := r.service.DeleteQueue(ctx, q, Deletion{IfUnused: true, IfEmpty: true}); n != 0 || err != nil {
			t.Errorf("deleted with %d messages, %v", n, err)
		}
		_, err := r.service.PurgeQueue(ctx, q, removals.Broker)
		refused(t, "purge a queue that is gone", err, door.NotFound, "no queue 'q' in vhost '/'")
	})
}

func TestExchanges(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		ctx := context.Background()
		refused(t, "passive, not there", c.ExchangeDeclare(ctx, door.ExchangeDeclare{Name: "x", Passive: true}), door.NotFound, "no exchange 'x' in vhost '/'")
		x := door.ExchangeDeclare{Name: "x", Type: "headers", Durable: true}
		for range 2 {
			if err := c.ExchangeDeclare(ctx, x); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.ExchangeDeclare(ctx, door.ExchangeDeclare{Name: "x", Passive: true}); err != nil {
			t.Error(err)
		}
		x.Type = "topic"
		refused(t, "another type", c.ExchangeDeclare(ctx, x), door.PreconditionFailed,
			"inequivalent arg 'type' for exchange 'x' in vhost '/': received 'topic' but current is 'headers'")

		b := door.Binding{Source: "x", Destination: "q", Arguments: door.Table{"x-match": "most"}}
		refused(t, "bind a queue that is not there", c.QueueBind(ctx, b), door.NotFound, "no queue 'q' in vhost '/'")
		c.declare("q", nil)
		refused(t, "bind with an odd argument", c.QueueBind(ctx, b), door.PreconditionFailed, "Invalid x-match field value")
		b.Arguments = door.Table{"x-match": "all"}
		if err := c.QueueBind(ctx, b); err != nil {
			t.Fatal(err)
		}
		refused(t, "delete if unused", c.ExchangeDelete(ctx, door.ExchangeDelete{Name: "x", IfUnused: true}), door.PreconditionFailed, "exchange 'x' in vhost '/' in use")
		c.publish(1, "x", "", "by headers")
		c.Flush()
		c.expect("1 true")
		for range 2 { // deleting what is not there is no error
			if err := c.QueueUnbind(ctx, b); err != nil {
				t.Error(err)
			}
		}
		e := door.Binding{Source: "x", Destination: "amq.direct"}
		if err := errors.Join(c.ExchangeBind(ctx, e), c.ExchangeUnbind(ctx, e)); err != nil {
			t.Error(err)
		}
		for range 2 {
			if err := c.ExchangeDelete(ctx, door.ExchangeDelete{Name: "x", IfUnused: true}); err != nil {
				t.Error(err)
			}
		}
		if n, err := c.QueuePurge(ctx, "q"); n != 1 || err != nil {
			t.Errorf("%d messages came through the exchange, %v", n, err)
		}
	})
}

// An x-delayed-message exchange and the queue in which its messages wait come and go together.
func TestDelayedExchangeHasItsQueue(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		holds := func() (ok bool) {
			r.meta.View(func(s *state.State) { _, ok = s.Queue("/", state.HoldingQueue("x")) })
			return ok
		}
		for range 2 {
			err := c.ExchangeDeclare(t.Context(), door.ExchangeDeclare{Name: "x", Type: "x-delayed-message", Arguments: door.Table{"x-delayed-type": "direct"}})
			if err != nil || !holds() {
				t.Fatalf("declared: %v; it has a queue: %v", err, holds())
			}
		}
		if err := c.ExchangeDelete(t.Context(), door.ExchangeDelete{Name: "x"}); err != nil || holds() {
			t.Errorf("deleted: %v; it has a queue: %v", err, holds())
		}
	})
}

func TestDeclarationCreatesItsQueueOnce(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		r.service.cfg.Node = deletingNode{r.service.cfg.Node}
		before := r.meta.Applied()
		if _, err := c.QueueDeclare(t.Context(), door.QueueDeclare{Name: "q"}); err != nil {
			t.Errorf("the declaration is refused: %v", err)
		}
		if commands := r.meta.Applied() - before; commands != 2 {
			t.Errorf("a declaration and a deletion took %d commands", commands)
		}
	})
}

// deletingNode has another client delete each new queue before its declaration is answered.
type deletingNode struct{ Node }

func (n deletingNode) Propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	r, err := n.Node.Propose(ctx, cmd)
	if d, declares := cmd.(*state.DeclareQueue); declares && err == nil {
		_, err = n.Node.Propose(ctx, &state.DeleteQueue{Vhost: d.Vhost, Name: d.Name, ID: r.Queue})
	}
	return r, err
}
