package federation

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/bridge"
)

// How often a link looks at its queue: soon after something changed, and less often while nothing does.
const (
	soonest = 20 * time.Millisecond
	latest  = 500 * time.Millisecond
)

// upstreamPriority lets consumers at the upstream have its messages first.
const upstreamPriority = -1

// followQueue takes messages from the upstream while the queue here has consumers and no messages for them.
func (l *link) followQueue(ctx context.Context) error {
	queue := l.Source()
	if _, err := l.up.EnsureQueue(queue, false, nil); err != nil {
		return fmt.Errorf("upstream: %w", err)
	}
	look, err := l.here.Channel()
	if err != nil {
		return err
	}
	l.progress.Connected(l.up.URI.Redacted(), l.Name)
	for wait := soonest; ; wait = min(2*wait, latest) {
		q, err := look.QueueDeclare(amqp.QueueDeclare{Name: l.Name, Passive: true})
		if err != nil {
			return fmt.Errorf("inspect queue '%s': %w", l.Name, err)
		}
		if q.Consumers > 0 && q.Messages == 0 {
			if err := l.drain(ctx, look, queue); err != nil {
				return err
			}
			wait = soonest
		}
		select {
		case <-time.After(wait):
		case <-l.up.Done():
			return fmt.Errorf("the upstream closed the connection: %w", l.up.Err())
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// drain takes messages until the queue here has no consumers, or these do not keep up. The error is nil then. What it has taken does not go
// back to the upstream, which may count that against a delivery limit.
func (l *link) drain(ctx context.Context, look *amqp.OutboundChannel, queue string) error {
	in, err := l.up.Channel()
	if err != nil {
		return err
	}
	defer in.Close()
	run, stop := context.WithCancel(ctx)
	defer stop()
	enough, watched := make(chan struct{}), make(chan error, 1)
	go func() {
		err := l.watch(run, look)
		if close(enough); err != nil {
			stop()
		}
		watched <- err
	}()
	flow := l.flow(in, queue, func(d *amqp.Received) bridge.Letter {
		p := amqp.EditProperties(d.Properties)
		if _, ok := p.Header("x-original-exchange"); !ok {
			p.SetHeader("x-original-exchange", d.Exchange)
			p.SetHeader("x-original-routing-key", d.RoutingKey)
		}
		return l.letter(d, p, "", l.Name, amqp.Table{"queue": queue})
	})
	flow.Arguments, flow.Pause = amqp.Table{"x-priority": int32(upstreamPriority)}, enough
	err = flow.Run(run)
	stop()
	return cmp.Or(<-watched, err)
}

// watch returns nil when the queue has enough messages, or nobody to take them.
func (l *link) watch(ctx context.Context, look *amqp.OutboundChannel) error {
	for {
		select {
		case <-time.After(soonest * 5):
		case <-ctx.Done():
			return nil
		}
		q, err := look.QueueDeclare(amqp.QueueDeclare{Name: l.Name, Passive: true})
		if err != nil {
			return fmt.Errorf("inspect queue '%s': %w", l.Name, err)
		}
		if q.Consumers == 0 || int(q.Messages) > l.Upstream.Prefetch {
			return nil
		}
	}
}
