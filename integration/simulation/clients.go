package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// mostPrefetch is the largest prefetch of a consumer of a queue.
const mostPrefetch = 20

// clients publish and consume until they are told to stop, whatever happens to their connections.
type clients struct {
	c    *Cluster
	t    *Topology
	h    *History
	ctx  context.Context // ends the publishers
	done context.Context // ends the consumers
	pace pace
	// ordinary clients have the habits in habits.go.
	ordinary bool
	senders  sync.WaitGroup
	all      sync.WaitGroup
}

// start starts the publishers and consumers; each has randomness of its own.
func (s *clients) start(seeds *rand.Rand) {
	for i, r := range s.t.Routes {
		rng := fork(seeds)
		publish := s.publish
		if r.STOMP {
			publish = s.sendFrames
		} else if r.AMQP10 {
			publish = s.transfer
		}
		s.senders.Go(func() { publish(fmt.Sprint("p", i), r, rng) })
		if r.Latecomer != "" {
			rng := fork(seeds)
			s.senders.Go(func() { s.comeLate(&r, rng) })
		}
	}
	for _, q := range s.t.Queues {
		rng := fork(seeds)
		s.all.Go(func() { s.serve(&q, rng) })
	}
}

// serve runs the consumers that a queue has.
func (s *clients) serve(q *Queue, rng *rand.Rand) {
	switch {
	case q.Bridged:
	case q.STOMP:
		s.subscribe(q, rng)
	case q.AMQP10:
		s.receive(q, rng)
	case q.Stream:
		s.readStream(q, rng)
	case q.SingleActive:
		s.takeTurns(q, rng)
	case q.AutoAck:
		s.consumeAutomatically(q, rng)
	case q.polled():
		s.poll(q, rng)
	default:
		s.consume(q, rng)
	}
}

// bystanders are the clients that use no route, by the names that scenarios have for them.
var bystanders = map[string]func(*clients, *rand.Rand){
	"exclusive queues": (*clients).private, "first contender": (*clients).contend, "second contender": (*clients).contend,
}

func allBystanders() []string { return slices.Sorted(maps.Keys(bystanders)) }

func (s *clients) startBystanders(seeds *rand.Rand, names []string) {
	for _, name := range names {
		rng := fork(seeds)
		s.senders.Go(func() { bystanders[name](s, rng) })
	}
}

// retry runs one connection after the other, each to another node, until ctx ends.
func (s *clients) retry(ctx context.Context, c *Cluster, rng *rand.Rand, use func(context.Context, *rabbit.Connection)) {
	for ctx.Err() == nil {
		conn, err := oneOf(rng, c.Nodes...).Dial()
		if err == nil {
			life, cancel := context.WithCancel(ctx)
			closed := conn.NotifyClose(make(chan *rabbit.Error, 1))
			watch := make(chan struct{})
			go func() {
				defer close(watch)
				select {
				case why := <-closed:
					s.h.closedWith541(why)
				case <-life.Done():
				}
				cancel()
			}()
			use(life, conn)
			cancel()
			<-watch
			select {
			case why := <-closed: // it has come at the same time as the end of use
				s.h.closedWith541(why)
			default:
			}
			_ = conn.CloseDeadline(time.Now().Add(2 * time.Second))
		}
		_ = sleep(ctx, time.Duration(100+rng.IntN(400))*time.Millisecond)
	}
}

// publish sends numbered messages and notes what becomes of them.
func (s *clients) publish(publisher string, r Route, rng *rand.Rand) {
	number, connection := 0, 0
	s.retry(s.ctx, s.c.side(r.Far), rng, func(ctx context.Context, conn *rabbit.Connection) {
		connection++
		ch, err := conn.Channel()
		if err != nil {
			return
		}
		b := batch{s: s, ch: ch, r: r, name: fmt.Sprintf("%s.%d", publisher, connection), number: &number}
		send := b.confirmed
		if r.Transactions {
			send, err = b.transaction, ch.Tx()
		} else {
			err = ch.Confirm(false)
		}
		if err == nil && s.ordinary && !r.Transactions && rng.IntN(3) == 0 {
			send, err = b.withUnconfirmed(conn)
		}
		for err == nil && ctx.Err() == nil {
			if err = send(ctx, rng); err == nil {
				err = s.pace.rest(ctx, rng)
			}
		}
	})
}

// batch publishes a few messages at a time.
type batch struct {
	s      *clients
	ch     *rabbit.Channel
	r      Route
	name   string
	number *int
}

func (b *batch) send(ctx context.Context) (Message, *rabbit.DeferredConfirmation, error) {
	m := Message{b.name, *b.number}
	*b.number++
	b.s.h.add(Event{Kind: Published, Message: m})
	p := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Priority: m.priority(), Body: m.body()}
	if b.r.Transient {
		p.DeliveryMode = rabbit.Transient
	}
	if b.r.Delay > 0 {
		p.Headers = rabbit.Table{"x-delay": b.r.Delay.Milliseconds()}
	}
	d, err := b.ch.PublishWithDeferredConfirmWithContext(ctx, b.r.Exchange, b.r.Key, false, false, p)
	return m, d, err
}

// withUnconfirmed returns confirmed for a publisher that has a second channel, on which it asks for no confirms.
func (b *batch) withUnconfirmed(conn *rabbit.Connection) (send func(context.Context, *rand.Rand) error, err error) {
	careless := *b
	careless.name += "u" // only a channel has an order
	careless.ch, err = conn.Channel()
	return func(ctx context.Context, rng *rand.Rand) error {
		for range rng.IntN(3) {
			if _, _, err := careless.send(ctx); err != nil {
				return err
			}
		}
		return b.confirmed(ctx, rng)
	}, err
}

func (b *batch) size(rng *rand.Rand) int {
	if b.s.ordinary {
		return ordinaryBatch(rng)
	}
	return 1 + rng.IntN(5)
}

func (b *batch) confirmed(ctx context.Context, rng *rand.Rand) error {
	var waiting []*rabbit.DeferredConfirmation
	var messages []Message
	for range b.size(rng) {
		m, d, err := b.send(ctx)
		if err != nil {
			return err
		}
		messages, waiting = append(messages, m), append(waiting, d)
	}
	for i, d := range waiting {
		ok, err := d.WaitContext(ctx)
		if err != nil {
			return err
		}
		e := Event{Kind: Confirmed, Message: messages[i]}
		if !ok {
			e.Kind = Refused
		}
		b.s.h.add(e)
	}
	return nil
}

func (b *batch) transaction(ctx context.Context, rng *rand.Rand) error {
	var messages []Message
	for range 1 + rng.IntN(4) {
		m, _, err := b.send(ctx)
		if err != nil {
			return err
		}
		messages = append(messages, m)
	}
	end, became := b.ch.TxCommit, Confirmed
	if rng.IntN(4) == 0 {
		end, became = b.ch.TxRollback, RolledBack
	}
	if err := end(); err != nil {
		return err
	}
	for _, m := range messages {
		b.s.h.add(Event{Kind: became, Message: m})
	}
	return nil
}

// gather waits for a delivery and takes what follows at once, one more than there may be at most.
func gather[T any](ctx context.Context, in <-chan T, most int) (ds []T, ok bool) {
	var quiet <-chan time.Time
	for len(ds) <= most {
		select {
		case d, ok := <-in:
			if !ok {
				return ds, false
			}
			ds = append(ds, d)
			quiet = time.After(3 * time.Millisecond)
		case <-quiet:
			return ds, true
		case <-ctx.Done():
			return ds, false
		}
	}
	return ds, true
}

// consume takes what is in a queue; some messages are put back, and where letters are wanted some are rejected.
func (s *clients) consume(q *Queue, rng *rand.Rand) {
	s.retry(s.done, s.c.side(q.Far), rng, func(ctx context.Context, conn *rabbit.Connection) {
		session, prefetch := s.h.session(), 1+rng.IntN(mostPrefetch)
		defer func() { s.h.add(Event{Kind: Lost, Session: session}) }()
		busy := sleepFor
		// The checks of priorities, counts and retries allow for what a prefetch lets be under way.
		if s.ordinary && !q.Ranked && q.Members == 0 && q.Retry == 0 {
			prefetch = ordinaryPrefetch(rng)
			busy = func(ctx context.Context, span time.Duration) { s.c.stopReading(ctx, conn, span) }
		}
		ch, err := conn.Channel()
		if err != nil || ch.Qos(prefetch, 0, false) != nil {
			return
		}
		in, err := ch.Consume(q.Name, "", false, false, false, false, nil)
		if err != nil {
			return
		}
		most := mostHeld(prefetch)
		s.work(ctx, q, session, most, rng, busy, func(ctx context.Context) ([]rabbit.Delivery, bool) { return gather(ctx, in, most) })
	})
}

// sleepFor is how a consumer is busy whose library goes on reading.
func sleepFor(ctx context.Context, span time.Duration) { _ = sleep(ctx, span) }

// work notes and settles what a consumer of any protocol gets, until its connection ends.
func (s *clients) work(
	ctx context.Context, q *Queue, session, prefetch int, rng *rand.Rand, busy func(context.Context, time.Duration),
	receive func(context.Context) ([]rabbit.Delivery, bool),
) {
	slowness := oneOf(rng, 10*time.Millisecond, time.Second, 8*time.Second)
	for open := true; open; {
		var ds []rabbit.Delivery
		ds, open = receive(ctx)
		for i := range ds {
			s.delivered(q, session, &ds[i], i+1, prefetch, 0)
		}
		// A consumer that keeps up hides losses: it has the message before the fault comes.
		if s.ctx.Err() == nil && rng.IntN(3) == 0 {
			busy(ctx, upTo(rng, slowness))
		}
		for i := range ds {
			if s.settle(q, session, &ds[i], rng) != nil {
				return
			}
		}
	}
}

func (s *clients) event(kind Kind, q *Queue, session int, d *rabbit.Delivery) Event {
	attempts, _ := d.Headers["x-delivery-count"].(int64)
	return Event{
		Kind: kind, Message: parseMessage(d.Body), Queue: q.Name, Session: session, Redelivered: d.Redelivered,
		Attempts: int(attempts), Salvaged: isSalvaged(d),
	}
}

// isSalvaged says whether a message has come back from quarantine.
func isSalvaged(d *rabbit.Delivery) bool { return d.Headers["x-salvaged"] != nil }

func (s *clients) delivered(q *Queue, session int, d *rabbit.Delivery, count, limit int, waited time.Duration) {
	e := s.event(Delivered, q, session, d)
	e.Count, e.Limit, e.Waited = count, limit, waited
	s.h.add(e)
	s.checkDeath(d)
	if n := crossings(d); q.Crossings > 0 && n > q.Crossings {
		s.h.complain("%s in %s has come through %d links: it was fetched for no consumer", e.Message, q.Name, n)
	}
}

// settle decides what becomes of a delivery.
func (s *clients) settle(q *Queue, session int, d *rabbit.Delivery, rng *rand.Rand) (err error) {
	kind := Acked
	switch {
	case rng.IntN(10) == 0, q.Retry > 0 && s.ctx.Err() == nil && rng.IntN(3) == 0:
		kind = Returned
		s.h.add(s.event(kind, q, session, d)) // before it can come again
		return d.Reject(true)
	case q.Letters != nil && !q.polled() && rng.IntN(2) == 0:
		kind, err = Rejected, d.Reject(false)
	default:
		err = d.Ack(false)
	}
	if err == nil {
		s.h.add(s.event(kind, q, session, d))
	}
	return err
}

// poll looks into a queue now and then, and leaves it alone for so long that messages expire or are dropped.
func (s *clients) poll(q *Queue, rng *rand.Rand) {
	s.retry(s.done, s.c.side(q.Far), rng, func(ctx context.Context, conn *rabbit.Connection) {
		session := s.h.session()
		defer func() { s.h.add(Event{Kind: Lost, Session: session}) }()
		ch, err := conn.Channel()
		for err == nil && ctx.Err() == nil {
			var state rabbit.Queue
			if state, err = ch.QueueDeclarePassive(q.Name, true, false, false, false, nil); err != nil {
				return
			}
			s.h.add(Event{Kind: Counted, Queue: q.Name, Count: state.Messages})
			for left := rng.IntN(3); left > 0 || s.ctx.Err() != nil; left-- { // all in the end
				asked := time.Now()
				d, ok, err := ch.Get(q.Name, false)
				if err != nil {
					return
				}
				if !ok {
					break
				}
				s.delivered(q, session, &d, 1, 1, time.Since(asked))
				if s.settle(q, session, &d, rng) != nil {
					return
				}
			}
			err = s.pace.rest(ctx, rng)
		}
	})
}

// private uses queues that must not outlive their connection, nor be used by others.
func (s *clients) private(rng *rand.Rand) {
	s.retry(s.ctx, s.c, rng, func(ctx context.Context, conn *rabbit.Connection) {
		ch, err := conn.Channel()
		if err != nil {
			return
		}
		own, err := ch.QueueDeclare("", rng.IntN(2) == 0, false, true, false, nil)
		if err != nil {
			return
		}
		brief, err := ch.QueueDeclare(fmt.Sprint("brief ", rng.Uint64()), false, true, false, false, rabbit.Table{"x-expires": int64(10000)})
		if err != nil {
			return
		}
		s.intrude(conn, own.Name, rng)
		for _, queue := range []string{own.Name, brief.Name} {
			in, err := ch.Consume(queue, "", true, false, false, false, nil)
			if err != nil || ch.PublishWithContext(ctx, "", queue, false, false, rabbit.Publishing{Body: []byte(queue)}) != nil {
				return
			}
			select {
			case d, ok := <-in:
				if ok && string(d.Body) != queue {
					s.h.complain("queue %s delivered %q", queue, d.Body)
				}
			case <-ctx.Done():
			}
		}
		_ = sleep(ctx, upTo(rng, 5*time.Second))
		_ = s.pace.rest(ctx, rng)
	})
}

// intrude tries to use another connection's exclusive queue.
func (s *clients) intrude(owner *rabbit.Connection, queue string, rng *rand.Rand) {
	conn, err := s.c.Nodes[rng.IntN(len(s.c.Nodes))].Dial()
	if err != nil {
		return
	}
	defer conn.CloseDeadline(time.Now().Add(2 * time.Second))
	ch, err := conn.Channel()
	if err != nil {
		return
	}
	_, err = ch.Consume(queue, "", true, false, false, false, nil)
	var refused *rabbit.Error
	keptOut := []int{rabbit.ResourceLocked, rabbit.NotFound, rabbit.ConnectionForced}
	if err == nil || errors.As(err, &refused) && refused.Server && !slices.Contains(keptOut, refused.Code) {
		if !owner.IsClosed() {
			s.h.complain("the exclusive queue %s can be used by others: %v", queue, err)
		}
	}
}
