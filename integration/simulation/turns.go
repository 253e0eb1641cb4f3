package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// contenders is how many clients consume each queue with a single active consumer.
const contenders = 3

// takeTurns runs the consumers of a queue with a single active consumer.
func (s *clients) takeTurns(q *Queue, rng *rand.Rand) {
	var all sync.WaitGroup
	for range contenders {
		rng := fork(rng)
		all.Go(func() {
			s.retry(s.done, s.c, rng, func(ctx context.Context, conn *rabbit.Connection) {
				c := contender{s: s, q: q, rng: rng, session: s.h.session(), prefetch: 1 + rng.IntN(mostPrefetch)}
				c.run(ctx, conn)
			})
		})
	}
	all.Wait()
}

// contenderPriority is the x-priority of the consumer of a session.
func contenderPriority(session int) int { return session % 2 }

// contender is one connection of such a consumer. It notes each delivery when it arrives, and never sleeps: what it
// reports is compared with what other connections saw at the same time.
type contender struct {
	s                 *clients
	q                 *Queue
	rng               *rand.Rand
	session, prefetch int

	ch      *rabbit.Channel
	held    []rabbit.Delivery
	helpers sync.WaitGroup
	heard   atomic.Int64 // when its node last answered, since the history began
}

func (c *contender) run(ctx context.Context, conn *rabbit.Connection) {
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		c.s.h.add(Event{Kind: Lost, Session: c.session, Silent: time.Since(c.s.h.began) - time.Duration(c.heard.Load())})
		_ = conn.CloseDeadline(time.Now().Add(2 * time.Second))
		c.helpers.Wait()
	}()
	c.helpers.Go(func() { c.ping(ctx, conn) })
	var err error
	if c.ch, err = conn.Channel(); err != nil || c.ch.Qos(c.prefetch, 0, false) != nil {
		return
	}
	args := rabbit.Table{"x-priority": contenderPriority(c.session)}
	if in, err := c.ch.Consume(c.q.Name, "contender", false, false, false, false, args); err == nil {
		c.work(ctx, in)
	}
}

// ping finds out until when the node lived. A client notices that it is gone much later than the other nodes do.
func (c *contender) ping(ctx context.Context, conn *rabbit.Connection) {
	ch, err := conn.Channel()
	for err == nil && ch.Qos(1, 0, false) == nil {
		c.heard.Store(int64(time.Since(c.s.h.began)))
		err = sleep(ctx, time.Second)
	}
}

// work settles what it gets, after a while. Now and then it cancels, holds its messages for some time, and leaves.
func (c *contender) work(ctx context.Context, in <-chan rabbit.Delivery) {
	var due, leave <-chan time.Time
	slowness := oneOf(c.rng, 10*time.Millisecond, 10*time.Millisecond, time.Second)
	for {
		select {
		case d, open := <-in:
			if !open && leave == nil {
				return
			}
			if !open {
				in = nil
				continue
			}
			c.held = append(c.held, d)
			c.s.delivered(c.q, c.session, &d, len(c.held), c.prefetch, 0)
			if due == nil && leave == nil {
				due = time.After(c.pause(slowness))
			}
		case <-due:
			due = nil
			if c.s.ctx.Err() == nil && c.rng.IntN(15) == 0 {
				c.s.h.add(Event{Kind: Resigned, Queue: c.q.Name, Session: c.session})
				c.helpers.Go(func() { _ = c.ch.Cancel("contender", false) })
				leave = time.After(upTo(c.rng, oneOf(c.rng, time.Second/10, 3*noticed)))
			} else if c.settle(len(c.held)) != nil {
				return
			}
		case <-leave:
			_ = c.settle(c.rng.IntN(len(c.held) + 1)) // the rest goes back with the connection
			return
		case <-ctx.Done():
			return
		}
	}
}

// pause is how long the consumer works on what it has. In the end it hurries.
func (c *contender) pause(slowness time.Duration) time.Duration {
	if c.s.ctx.Err() != nil {
		return time.Millisecond
	}
	return upTo(c.rng, slowness)
}

// settle decides what becomes of the oldest deliveries.
func (c *contender) settle(count int) error {
	for range count {
		d := &c.held[0]
		c.held = c.held[1:]
		if err := c.s.settle(c.q, c.session, d, c.rng); err != nil {
			return err
		}
	}
	return nil
}

// turnJudge checks the queues with a single active consumer: a consumer stays active until it ends or, in a quorum
// queue, until a higher priority replaces it. Its successor gets nothing while it holds messages, and no message overtakes an earlier one.
type turnJudge struct {
	*judge
	active   map[string]int   // by queue: the session that got its last delivery
	resigned map[int]bool     // by session
	holds    map[int]int      // by session: how many messages
	open     map[series][]int // the numbers of confirmed messages that nobody has acknowledged, ascending
	got      map[receipt]bool
}

type receipt struct {
	session int
	m       Message
}

// series are the messages of one publisher's connection in one queue.
type series struct{ queue, publisher string }

func newTurnJudge(j *judge, events []Event) *turnJudge {
	t := &turnJudge{
		judge: j, active: map[string]int{}, resigned: map[int]bool{}, holds: map[int]int{}, open: map[series][]int{},
		got: map[receipt]bool{},
	}
	for _, e := range events {
		if e.Kind != Confirmed {
			continue
		}
		for _, queue := range j.t.route(e.Message.Publisher).Queues {
			if of := (series{queue, e.Message.Publisher}); j.t.queue(queue).SingleActive {
				t.open[of] = append(t.open[of], e.Message.Number)
			}
		}
	}
	return t
}

func (t *turnJudge) event(e *Event) {
	if !t.t.queue(e.Queue).SingleActive {
		return
	}
	of := series{e.Queue, e.Message.Publisher}
	switch e.Kind {
	case Resigned:
		t.resigned[e.Session] = true
	case Returned:
		t.holds[e.Session]--
	case Acked:
		t.holds[e.Session]--
		if i, found := slices.BinarySearch(t.open[of], e.Message.Number); found {
			t.open[of] = slices.Delete(t.open[of], i, i+1)
		}
	case Delivered:
		t.holds[e.Session]++
		t.got[receipt{e.Session, e.Message}] = true
		t.succession(e)
		if !lateDelivery.allows(!t.connected(e.Session, e)) {
			t.sequence(e, t.open[of])
		}
	}
}

func (t *turnJudge) succession(e *Event) {
	last, known := t.active[e.Queue]
	t.active[e.Queue] = e.Session
	switch {
	case !known || last == e.Session:
	case lostConsumer.allows(!t.connected(last, e)), lateDelivery.allows(!t.connected(e.Session, e)):
	case t.holds[last] > 0:
		t.complain(e, fmt.Sprintf("consumer %d got it while consumer %d holds %d messages", e.Session, last, t.holds[last]))
	case t.t.queue(e.Queue).Members > 0 && contenderPriority(e.Session) > contenderPriority(last):
	case !t.resigned[last]:
		t.complain(e, fmt.Sprintf("consumer %d got it, though consumer %d is still active", e.Session, last))
	}
}

// sequence checks that a consumer has been given all earlier messages that are still to be acknowledged.
func (t *turnJudge) sequence(e *Event, open []int) {
	for _, number := range open {
		if number >= e.Message.Number {
			return
		}
		earlier := Message{e.Message.Publisher, number}
		if delayedBacklog.allows(t.t.queue(e.Queue).Regains && t.marked[place{e.Queue, earlier}]) {
			continue
		}
		if !t.got[receipt{e.Session, earlier}] {
			t.complain(e, fmt.Sprintf("consumer %d got it before number %d", e.Session, number))
			return
		}
	}
}
