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

// Step is what a cluster costs and does when it has Size things of a Curve.
type Step struct {
	Curve, Peer string
	Version     string // of the peer
	Size        int
	Seconds     float64 // to make all of them
	MB          float64 // resident, of the largest node
	IdlePercent float64 // of one processor, all nodes together, while no message moves
	PerSecond   float64 // messages that are confirmed and delivered
	FailoverMS  float64 // from the death of a master's node to the next confirm; 0: not measured
	WaitMS      float64 // the longest for the confirm of a small message while they were made; 0: not measured
}

// restSpan is how long resting nodes are watched. Both brokers sample their statistics every five seconds, and a shorter span would
// see either all of that work or none.
const restSpan = 5 * time.Second

// growers is how many clients make things at the same time.
const growers = 15

// scene is a cluster that grows, and the clients that it has meanwhile.
type scene struct {
	t        Target
	p        Params
	queue    string // the measured messages pass it
	exchange string // and are published here,
	key      string // with this routing key

	channels  []*amqp.Channel // one for each grower, on all nodes
	consumers sync.WaitGroup
	delivered atomic.Int64
	waited    time.Duration // see Step.WaitMS

	mu    sync.Mutex
	conns []*amqp.Connection
}

// Grow takes a cluster through the sizes of a curve and measures it at each. It ends early once making the things has taken longer than
// timeout. It leaves them behind, so the cluster should be thrown away. With an error, it returns the steps before it.
func Grow(ctx context.Context, t Target, c Curve, p Params, timeout time.Duration) (steps []Step, err error) {
	queues, err := prepare(ctx, t, "growth", 1)
	if err != nil {
		return nil, err
	}
	s := &scene{t: t, p: p, queue: queues[0].name, key: queues[0].name}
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

// step grows from the step before to size, and measures.
func (s *scene) step(ctx context.Context, c Curve, step *Step, size int) (err error) {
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

// connect opens a connection that lasts until close. The nodes take turns by i.
func (s *scene) connect(i int) (*amqp.Channel, error) {
	nodes := s.t.Cluster.Nodes()
	conn, ch, err := dialFull(nodes[i%len(nodes)].URI)
	if err == nil {
		s.mu.Lock()
		s.conns = append(s.conns, conn)
		s.mu.Unlock()
	}
	return ch, err
}

func (s *scene) close() {
	for _, c := range s.conns {
		_ = c.CloseDeadline(time.Now().Add(time.Second)) // nothing is measured any more
	}
	s.consumers.Wait()
	s.conns, s.channels = nil, nil
}

// each calls one for the numbers from from up to to, on all growers' channels.
func (s *scene) each(ctx context.Context, from, to int, one func(ch *amqp.Channel, i int) error) error {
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

// rest measures the nodes while nobody asks anything of them, after a time in which they can finish what they began.
func (s *scene) rest(ctx context.Context, step *Step) error {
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

// pass publishes through the master's node for Params.Duration, while a consumer on another node takes as many messages out, so that
// the queue keeps its length. It returns how many per second.
func (s *scene) pass(ctx context.Context) (float64, error) {
	ch, err := s.connect(1)
	if err != nil {
		return 0, err
	}
	defer ch.Close()
	s.delivered.Store(0)
	published := make(chan struct{}, math.MaxInt32) // an empty element takes no room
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

// publish publishes while more says so of the number that was sent, and waits for all confirms.
func (s *scene) publish(ctx context.Context, more func(sent int) bool) error {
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

// consume starts a consumer that acknowledges each message for which may says so.
func (s *scene) consume(ch *amqp.Channel, prefetch int, may func() bool) error {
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
