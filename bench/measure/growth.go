package measure

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Step is one point of a Curve: the resource use and performance of a cluster that has Size objects of the curve's kind.
type Step struct {
	Curve, Peer string
	Version     string // of the peer
	Size        int
	Seconds     float64 // time to create all the objects
	MB          float64 // resident memory of the largest node
	IdlePercent float64 // percent of one processor that all nodes use together while no message moves
	PerSecond   float64 // messages that are confirmed and delivered
	FailoverMS  float64 // from the death of a master's node to the next confirm; 0: not measured
	WaitMS      float64 // longest confirm of a small message while the objects were created; 0: not measured
}

// restSpan is how long idle nodes are watched. Both brokers sample their statistics every five seconds, and a shorter span would see either
// all of that work or none.
const restSpan = 5 * time.Second

// growers is how many clients create objects concurrently.
const growers = 15

// growthRun is the state of one growth measurement: the cluster to which more and more objects are added, and the clients that are connected to
// it.
type growthRun struct {
	t        Target
	p        Params
	queue    string // the queue that the measured messages pass through
	exchange string // the exchange to which they are published
	key      string // their routing key

	channels  []*amqp.Channel // one for each of the growers, spread over the nodes
	consumers sync.WaitGroup
	delivered atomic.Int64
	waited    time.Duration // see Step.WaitMS

	mu    sync.Mutex
	conns []*amqp.Connection
}

// Grow adds objects to a cluster, and measures it at each size of a curve. It ends early once creating the objects has taken longer than
// timeout. It does not remove them, so the cluster should be thrown away. With an error, it returns the steps that were completed.
func Grow(ctx context.Context, t Target, c Curve, p Params, timeout time.Duration) (steps []Step, err error) {
	queues, err := prepare(ctx, t, "growth", 1)
	if err != nil {
		return nil, err
	}
	s := &growthRun{t: t, p: p, queue: queues[0].name, key: queues[0].name}
	defer s.close()
	step := Step{Curve: c.Name, Peer: t.Cluster.Name(), Version: t.Cluster.Version()}
	for _, size := range c.Sizes {
		if err := s.step(ctx, c, &step, size); err != nil {
			return steps, fmt.Errorf("%s with %d %s: %w", step.Peer, size, c.Name, err)
		}
		steps = append(steps, step)
		if step.Seconds > timeout.Seconds() {
			break
		}
	}
	return steps, nil
}

// step adds objects until there are size of them, and writes the measurements into step.
func (s *growthRun) step(ctx context.Context, c Curve, step *Step, size int) (err error) {
	for i := len(s.channels); i < growers; i++ {
		ch, err := s.connect(i)
		if err != nil {
			return err
		}
		s.channels = append(s.channels, ch)
	}
	began := time.Now()
	if err := c.add(s, ctx, step.Size, size); err != nil {
		return err
	}
	step.Size, step.Seconds = size, step.Seconds+time.Since(began).Seconds()
	step.WaitMS = 1000 * s.waited.Seconds()
	if err := s.rest(ctx, step); err != nil {
		return err
	}
	if step.PerSecond, err = s.pass(ctx); err != nil || !c.failover {
		return err
	}
	s.close()
	p := s.p
	p.Rate, p.Failure = 200, FailKill
	r, err := FailoverRun(ctx, s.t, p)
	if err == nil {
		step.FailoverMS = r.Failover.FirstConfirm
	}
	return err
}

// connect opens a connection to node i, modulo the number of nodes. It stays open until close.
func (s *growthRun) connect(i int) (*amqp.Channel, error) {
	nodes := s.t.Cluster.Nodes()
	conn, ch, err := dialFull(nodes[i%len(nodes)].URI)
	if err == nil {
		s.mu.Lock()
		s.conns = append(s.conns, conn)
		s.mu.Unlock()
	}
	return ch, err
}

func (s *growthRun) close() {
	for _, c := range s.conns {
		_ = c.CloseDeadline(time.Now().Add(time.Second)) // nothing is measured any more
	}
	s.consumers.Wait()
	s.conns, s.channels = nil, nil
}

// each calls one for every number in [from, to), spread concurrently over the growers' channels.
func (s *growthRun) each(ctx context.Context, from, to int, one func(ch *amqp.Channel, i int) error) error {
	errs := make([]error, growers)
	var all sync.WaitGroup
	for g, ch := range s.channels {
		all.Go(func() {
			for i := from + g; i < to && errs[g] == nil; i += growers {
				errs[g] = errors.Join(one(ch, i), ctx.Err())
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// rest measures the memory and processor use of the idle nodes, after giving them time to finish their background work.
func (s *growthRun) rest(ctx context.Context, step *Step) error {
	if err := pause(ctx, s.p.Warmup); err != nil {
		return err
	}
	watch, err := s.t.watch()
	if err != nil {
		return err
	}
	paused := pause(ctx, restSpan)
	usage, err := watch.Stop()
	step.IdlePercent, step.MB = 100*usage.Total().Seconds()/restSpan.Seconds(), 0
	for _, bytes := range usage.PeakRSS {
		step.MB = max(step.MB, float64(bytes)/1e6)
	}
	return errors.Join(err, paused)
}

// pass measures the throughput in messages per second. It publishes through the master's node for Params.Duration, while a consumer on
// another node acknowledges only as many messages as were published, so that the queue keeps its length.
func (s *growthRun) pass(ctx context.Context) (float64, error) {
	ch, err := s.connect(1)
	if err != nil {
		return 0, err
	}
	defer ch.Close()
	s.delivered.Store(0)
	published := make(chan struct{}, math.MaxInt32) // empty elements take no memory
	if err := s.consume(ch, s.p.Prefetch, func() bool { _, more := <-published; return more }); err != nil {
		return 0, err
	}
	began, sent := time.Now(), 0
	err = s.publish(ctx, func(n int) bool {
		sent = n
		if n > 0 {
			published <- struct{}{}
		}
		return time.Since(began) < s.p.Duration
	})
	close(published)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	for s.delivered.Load() < int64(sent) {
		if err := pause(ctx, time.Millisecond); err != nil {
			return 0, fmt.Errorf("%d of %d messages were delivered: %w", s.delivered.Load(), sent, err)
		}
	}
	return float64(sent) / time.Since(began).Seconds(), nil
}

// publish publishes as long as more returns true for the number of messages sent so far, and then waits for all confirms.
func (s *growthRun) publish(ctx context.Context, more func(sent int) bool) error {
	ch := s.channels[0]
	if err := ch.Confirm(false); err != nil {
		return fmt.Errorf("ask for confirms: %w", err)
	}
	m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, s.p.Size)}
	var open []*amqp.DeferredConfirmation
	await := func(keep int) error {
		for ; len(open) > keep; open = open[1:] {
			if err := awaitConfirm(ctx, open[0]); err != nil {
				return err
			}
		}
		return nil
	}
	for sent := 0; more(sent); sent++ {
		m.Priority = uint8(sent)
		confirm, err := ch.PublishWithDeferredConfirm(s.exchange, s.key, false, false, m)
		if err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		open = append(open, confirm)
		if err := await(s.p.Window - 1); err != nil {
			return err
		}
	}
	return await(0)
}

// consume starts a consumer that calls may for each delivery, and acknowledges it if may returns true.
func (s *growthRun) consume(ch *amqp.Channel, prefetch int, may func() bool) error {
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return fmt.Errorf("set the prefetch: %w", err)
	}
	deliveries, err := ch.Consume(s.queue, "", false, false, false, false, nil)
	if err != nil {
		return fmt.Errorf("consume from %q: %w", s.queue, err)
	}
	s.consumers.Go(func() {
		for d := range deliveries {
			if may() && d.Ack(false) == nil {
				s.delivered.Add(1)
			}
		}
	})
	return nil
}
