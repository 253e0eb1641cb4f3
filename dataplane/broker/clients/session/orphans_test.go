package session

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// Exclusive queues go though nothing could be decided when their connection ended, or their declaration was executed after that.
func TestOrphansAreDeleted(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		owner, other := r.client(), r.client()
		ctx, cancel := context.WithCancel(context.Background())
		for _, c := range []*client{owner, other} {
			if _, err := c.QueueDeclare(ctx, door.QueueDeclare{Name: fmt.Sprint("of-", c.sess.Number()), Exclusive: true}); err != nil {
				t.Fatal(err)
			}
		}
		r.meta.Fail(func(state.Command) error { return errors.New("no majority") })
		owner.sess.Close(ctx)
		r.meta.Fail(nil)
		r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "late", Exclusive: true, Owner: owner.sess.owner(), Node: owner.sess.owner().Node})
		self := owner.sess.owner()
		for name, of := range map[string]state.Owner{ // whose end this incarnation does not know
			"other-node": {Node: "rabbit@b", Incarnation: 1, Connection: self.Connection}, "next": {Node: self.Node, Incarnation: 2, Connection: self.Connection},
		} {
			r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: name, Exclusive: true, Owner: of, Node: self.Node})
		}
		r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "shared", Owner: self, Node: self.Node})
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { r.service.DeleteOrphans(ctx) })
		left := func(name string) bool {
			_, ok := r.service.cfg.Routes.Queue("/", name)
			return ok
		}
		time.Sleep(2 * orphanInterval)
		if left("late") || left(fmt.Sprint("of-", owner.sess.Number())) {
			t.Error("queues of a connection that has ended are still there")
		}
		for _, name := range []string{fmt.Sprint("of-", other.sess.Number()), "other-node", "next", "shared"} {
			if !left(name) {
				t.Errorf("queue %s was deleted", name)
			}
		}
	})
}

// Several clients delete the same queue at once: none of them fails.
func TestDeleteAtOnce(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		clients := []*client{r.client(), r.client(), r.client()}
		for i := range 30 {
			name := fmt.Sprint("q", i)
			clients[0].declare(name, nil)
			var wg sync.WaitGroup
			for _, c := range clients {
				wg.Go(func() {
					if _, err := c.QueueDelete(context.Background(), door.QueueDelete{Name: name}); err != nil {
						t.Errorf("delete %s: %v", name, err)
					}
				})
			}
			wg.Wait()
		}
	})
}

// A consumer without acknowledgements gets nothing while the channel's prefetch is used up, and what it does not get stays in its queue.
func TestGlobalPrefetchWithoutAcks(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		ctx := context.Background()
		if err := c.Qos(ctx, 1); err != nil {
			t.Fatal(err)
		}
		c.declare("a", nil)
		c.declare("b", nil)
		c.consume("a", "ta", 0)
		if err := c.Consume(ctx, door.Consume{Queue: "b", Tag: "tb", NoAck: true}); err != nil {
			t.Fatal(err)
		}
		c.publish(0, "", "a", "a1")
		c.Flush()
		c.expect("ta: a1")
		for _, body := range []string{"b1", "b2", "b3"} {
			c.publish(0, "", "b", body)
		}
		c.Flush()
		c.expect()
		c.settle(door.Acked, "a1")
		c.expect("tb: b1")
		q, _ := r.service.cfg.Routes.Queue("/", "b")
		if n := r.queues.Len(q.ID); n != 3 {
			t.Errorf("the queue holds %d messages before the client has read any, want 3", n)
		}
		for i := range 3 {
			c.Drained("tb", 1, 2)
			if i < 2 {
				c.expect(fmt.Sprint("tb: b", i+2))
			}
		}
		synctest.Wait()
		if n := r.queues.Len(q.ID); n != 0 {
			t.Errorf("the queue holds %d messages that the client has read", n)
		}
	})
}

// A declaration that has failed for its client may be executed after the connection has ended.
func TestLateExclusiveQueueIsDeleted(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		r.meta.Fail(func(state.Command) error { return errors.New("no answer") })
		if _, err := c.QueueDeclare(t.Context(), door.QueueDeclare{Name: "late", Exclusive: true}); err == nil {
			t.Fatal("it was declared")
		}
		r.meta.Fail(nil)
		c.sess.Close(t.Context())
		owner := c.sess.owner()
		r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "late", Exclusive: true, Owner: owner, Node: owner.Node})
		ctx, cancel := context.WithTimeout(t.Context(), 2*orphanInterval)
		defer cancel()
		c.sess.service.DeleteOrphans(ctx)
		if left := c.sess.service.orphans(); len(left) > 0 {
			t.Errorf("%s is still there", left[0].Name)
		}
	})
}

// A declaration waits in the leader's log while the majority is away, however long that is.
func TestOrphanOfALongOutageIsDeleted(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		owner, back := r.client(), time.Now().Add(10*orphanWatch+orphanInterval/2)
		r.service.cfg.Node = behind{node{r}, func() error {
			if time.Now().Before(back) {
				return errors.New("no majority")
			}
			return nil
		}}
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { r.service.DeleteOrphans(ctx) })
		r.meta.Fail(func(state.Command) error { return errors.New("no majority") })
		if _, err := owner.QueueDeclare(ctx, door.QueueDeclare{Name: "late", Exclusive: true}); err == nil {
			t.Fatal("a queue is declared without a majority")
		}
		owner.sess.Close(ctx)
		time.Sleep(time.Until(back))
		r.meta.Fail(nil)
		r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "late", Exclusive: true, Owner: owner.sess.owner(), Node: owner.sess.owner().Node})
		time.Sleep(2 * orphanInterval)
		if _, left := r.service.cfg.Routes.Queue("/", "late"); left {
			t.Error("the queue has outlived its connection")
		}
	})
}
