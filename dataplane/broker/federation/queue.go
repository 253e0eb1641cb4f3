package federation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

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
	queue, closed := l.Source(), l.up.NotifyClose(make(chan *amqp.Error, 1))
	if _, err := bridge.EnsureQueue(l.up.Connection, queue, false, nil); err != nil {
		return fmt.Errorf("upstream: %w", err)
	}
	look, err := l.here.Channel()
	if err != nil {
		return err
	}
	l.progress.Connected(l.up.URI.Redacted(), l.Name)
	for wait := soonest; ; wait = min(2*wait, latest) {
		q, err := look.QueueDeclarePassive(l.Name, true, false, false, false, nil)
		if err != nil {
			return fmt.Errorf("inspect queue '%s': %w", l.Name, err)
		}
		if q.Consumers > 0 && q.Messages == 0 {
			if err := l.drain(ctx, look, queue); err != nil {
				return err
			}
			l.progress.Refused(nil) // whatever waited is back at the upstream
			wait = soonest
		}
		select {
		case <-time.After(wait):
		case why := <-closed:
			return fmt.Errorf("the upstream closed the connection: %w", cmp.Or(why, amqp.ErrClosed))
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// drain moves messages until the queue here has no consumers, or these do not keep up. The error is nil then.
func (l *link) drain(ctx context.Context, look *amqp.Channel, queue string) error {
	run, stop := context.WithCancel(ctx)
	defer stop()
	watched := make(chan error, 1)
	go func() {
		defer stop()
		watched <- l.watch(run, look)
	}()
	err := l.move(run, queue, amqp.Table{"x-priority": int32(upstreamPriority)}, func(d *amqp.Delivery) bridge.Letter {
		p := l.copy(d, amqp.Table{"queue": queue})
		if _, ok := p.Headers["x-original-exchange"]; !ok {
			bridge.SetHeader(&p, "x-original-exchange", d.Exchange)
			bridge.SetHeader(&p, "x-original-routing-key", d.RoutingKey)
		}
		return bridge.Letter{Key: l.Name, Publishing: p}
	})
	stop()
	if failed := <-watched; failed != nil {
		return failed
	}
	if errors.Is(err, context.Canceled) && ctx.Err() == nil {
		return nil
	}
	return err
}

// watch returns nil when the queue has enough messages, or nobody to take them.
func (l *link) watch(ctx context.Context, look *amqp.Channel) error {
	for {
		select {
		case <-time.After(soonest * 5):
		case <-ctx.Done():
			return nil
		}
		q, err := look.QueueDeclarePassive(l.Name, true, false, false, false, nil)
		if err != nil {
			return fmt.Errorf("inspect queue '%s': %w", l.Name, err)
		}
		if q.Consumers == 0 || q.Messages > l.Upstream.Prefetch {
			return nil
		}
	}
}
