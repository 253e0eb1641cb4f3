package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// A tenant floods a virtual host that has a quota, while an operator pauses and resumes its queue. The clients of "/" must
// be served as in any history.

const (
	tenantMessage = 1000 // bytes
	tenantCharge  = 1350 // what it counts for, at most
	tenantRoom    = 10   // messages
	tenantRate    = 5    // messages a second
)

var tenantQueue = admin.ObjectName{VHost: "tenant", Name: "flooded"}

type tenant struct {
	*clients
	stop    context.CancelFunc
	working sync.WaitGroup

	mu                   sync.Mutex
	sent                 int
	confirmed, delivered map[int]bool
	withheld             int       // the first message that the queue must not deliver; 0: it may deliver all
	doubted              time.Time // when a resumption failed, which may yet take effect
}

func (s *clients) startTenant(seeds *rand.Rand, operators *sync.WaitGroup) *tenant {
	ctx, stop := context.WithCancel(s.done)
	t := &tenant{clients: s, stop: stop, confirmed: map[int]bool{}, delivered: map[int]bool{}}
	n, vhost := s.c.Nodes[0], tenantQueue.VHost
	insist(n, admin.PutVHost, info.VHost{Name: vhost})
	insist(n, admin.SetPermissions, info.Permission{User: "guest", VHost: vhost, Configure: ".*", Write: ".*", Read: ".*"})
	insist(n, admin.SetVHostLimits, admin.Limits{Owner: vhost, Definition: fmt.Sprintf(`{"max-bytes":%d}`, tenantRoom*tenantCharge)})
	s.c.await(recovery, "the tenant's queue is declared", func() error {
		return t.connect(ctx, n, func(_ context.Context, ch *rabbit.Channel) error {
			_, err := ch.QueueDeclare(tenantQueue.Name, true, false, false, false, rabbit.Table{"x-queue-type": "quorum"})
			return err
		})
	})
	for _, client := range []func(context.Context, *rabbit.Channel) error{t.flood, t.work} {
		rng := fork(seeds)
		t.working.Go(func() {
			for sleep(ctx, 300*time.Millisecond) == nil {
				_ = t.connect(ctx, oneOf(rng, s.c.Nodes...), client) // it tries another node
			}
		})
	}
	s.all.Go(t.working.Wait)
	rng := fork(seeds)
	operators.Go(func() {
		for sleep(s.ctx, upTo(rng, 8*time.Second)) == nil {
			_ = oneOf(rng, t.pause, t.resume)(oneOf(rng, s.c.Nodes...)) // both note what a failure means
		}
	})
	return t
}

func (t *tenant) connect(ctx context.Context, n *Node, use func(context.Context, *rabbit.Channel) error) error {
	conn, err := n.dialInto(tenantQueue.VHost, nil)
	if err != nil {
		return err
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(2 * time.Second)) }() // a blocked connection gets no answer
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	return use(ctx, ch)
}

func (t *tenant) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

func (t *tenant) flood(ctx context.Context, ch *rabbit.Channel) error {
	err := ch.Confirm(false)
	for err == nil && sleep(ctx, time.Second/tenantRate) == nil {
		var number int
		var d *rabbit.DeferredConfirmation
		t.locked(func() { t.sent++; number = t.sent })
		m := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: fmt.Appendf(nil, "%*d", tenantMessage, number)}
		if d, err = ch.PublishWithDeferredConfirm("", tenantQueue.Name, false, false, m); err == nil {
			if ok, _ := d.WaitContext(ctx); ok { // the loop notices the end of ctx
				t.locked(func() { t.confirmed[number] = true })
			}
		}
	}
	return err
}

func (t *tenant) work(ctx context.Context, ch *rabbit.Channel) error {
	deliveries, err := ch.Consume(tenantQueue.Name, "", false, false, false, false, nil)
	for err == nil {
		select {
		case <-ctx.Done():
			return nil
		case d := <-deliveries:
			var number int
			if _, err := fmt.Sscan(string(d.Body), &number); err != nil { // the channel is closed
				return err
			}
			t.locked(func() {
				t.delivered[number] = true
				if t.withheld > 0 && number >= t.withheld {
					t.h.complain("a paused queue has delivered message %d", number)
				}
			})
			err = d.Ack(false)
		}
	}
	return err
}

func (t *tenant) pause(via *Node) error {
	err := order(via, admin.PauseQueue, tenantQueue)
	t.locked(func() {
		if err == nil && t.withheld == 0 && time.Since(t.doubted) > recovery {
			t.withheld = t.sent + 1
		}
	})
	return err
}

func (t *tenant) resume(via *Node) error {
	t.locked(func() { t.withheld = 0 })
	err := order(via, admin.ResumeQueue, tenantQueue)
	if err != nil {
		t.locked(func() { t.doubted = time.Now() })
	}
	return err
}

// owed counts the confirmed messages that were not delivered.
func (t *tenant) owed() (n int) {
	t.locked(func() {
		for number := range t.confirmed {
			if !t.delivered[number] {
				n++
			}
		}
	})
	return n
}

// judge checks that nothing was dropped, and that the faults have left the count right. It removes the tenant.
func (t *tenant) judge() {
	n := t.c.Nodes[0]
	t.c.await(recovery, "the tenant's queue is resumed", func() error { return t.resume(n) })
	t.c.Eventually(recovery, "the tenant has got all that was confirmed", func() bool { return t.owed() == 0 })
	time.Sleep(2 * time.Second) // and what was not
	t.c.await(recovery, "the tenant's queue is paused", func() error { return t.pause(n) })
	t.c.Eventually(recovery, "the tenant can use its whole quota", func() bool { return t.owed() >= tenantRoom })
	time.Sleep(3 * time.Second)
	if t.owed() > tenantRoom+tenantRate {
		t.h.complain("a tenant with room for %d messages has %d", tenantRoom, t.owed())
	}
	t.stop()
	t.working.Wait()
	insist(n, admin.DeleteVHost, admin.VHostDeletion{Name: tenantQueue.VHost})
}
