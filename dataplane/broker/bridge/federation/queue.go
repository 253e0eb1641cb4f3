package federation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// How often a link looks at its queue: soon after something changed, and less often while nothing does.
const (
	soonest = 20 * time.Millisecond
	latest  = 500 * time.Millisecond
)

// upstreamPriority lets consumers at the upstream have its messages first. It also marks the link as no reason for the
// upstream's own links to fetch messages (queue.Demand).
const upstreamPriority = -1

var errStream = errors.New("a stream cannot be federated: take it out of the policy, and copy its messages with a shovel")

// followQueue takes messages from the upstream while the queue here is empty and a consumer waits.
func (l *link) followQueue(ctx context.Context) error {
	var q *state.Queue
	l.View(func(s *state.State) { q, _ = s.Queue(l.VHost, l.Name) })
	switch {
	case q == nil:
		return fmt.Errorf("inspect queue '%s': it was deleted", l.Name)
	case q.Type == state.Stream:
		return errStream
	}
	if err := l.ensureQueue(q); err != nil {
		return fmt.Errorf("upstream: %w", err)
	}
	l.progress.Connected(l.up.URI.Redacted(), l.Name)
	for backoff := (retry.Backoff{First: soonest, Max: latest}); ; {
		need, err := l.demand(ctx)
		if err != nil {
			return err
		}
		if need.Waiting && need.Ready == 0 {
			if err := l.drain(ctx); err != nil {
				return err
			}
		}
		if need.Consumers { // one may be done with its messages at any moment
			backoff.Reset()
		}
		select {
		case <-time.After(backoff.Next()):
		case <-l.up.Done():
			return fmt.Errorf("the upstream closed the connection: %w", l.up.Err())
		case <-l.here.Done():
			return fmt.Errorf("this node closed the connection: %w", l.here.Err())
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// ensureQueue declares a queue like the one here unless there is one, so that the application's own declaration fits it.
func (l *link) ensureQueue(like *state.Queue) error {
	_, err := l.up.Inspect(l.Source())
	if !amqpclient.Refused(err, door.NotFound) {
		return err
	}
	d := door.QueueDeclare{Name: l.Source(), Durable: like.Durable, AutoDelete: like.AutoDelete}
	if d.Arguments, err = declare.Arguments(like.Arguments); err == nil {
		_, err = l.up.Declare(d)
	}
	if err != nil {
		return fmt.Errorf("declare queue '%s': %w", d.Name, err)
	}
	return nil
}

func (l *link) demand(ctx context.Context) (queue.Demand, error) {
	var q *state.Queue
	l.View(func(s *state.State) { q, _ = s.Queue(l.VHost, l.Name) })
	if q == nil {
		return queue.Demand{}, fmt.Errorf("inspect queue '%s': it was deleted", l.Name)
	}
	need, err := l.Demand(ctx, q.ID)
	if err != nil {
		return need, fmt.Errorf("inspect queue '%s': %w", l.Name, err)
	}
	return need, nil
}

// drain takes messages until no consumer of the queue here waits for more. The error is nil then. What it has taken does not go
// back to the upstream, which may count that against a delivery limit.
func (l *link) drain(ctx context.Context) error {
	in, err := l.up.Channel()
	if err != nil {
		return err
	}
	defer in.Close()
	run, stop := context.WithCancel(ctx)
	defer stop()
	enough, watched := make(chan struct{}), make(chan error, 1)
	arrived := make(chan struct{}, 1)
	go func() {
		err := l.watch(run, arrived)
		close(enough)
		if err != nil {
			stop()
		}
		watched <- err
	}()
	flow := l.flow(in, l.Source(), func(d *amqpclient.Received) bridge.Letter {
		select {
		case arrived <- struct{}{}:
		default:
		}
		return l.enqueue(d)
	})
	flow.Arguments, flow.Pause = door.Table{"x-priority": int32(upstreamPriority)}, enough
	err = flow.Run(run)
	stop()
	return cmp.Or(<-watched, err)
}

// watch returns nil when no consumer has room for a message. It looks sooner while messages arrive.
func (l *link) watch(ctx context.Context, arrived <-chan struct{}) error {
	for {
		select {
		case <-time.After(5 * soonest):
		case <-arrived:
			time.Sleep(soonest / 4)
		case <-ctx.Done():
			return nil
		}
		need, err := l.demand(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil || !need.Waiting {
			return err
		}
	}
}

// enqueue addresses a message to the queue here. A message may cross a link many times, and has one entry for it.
func (l *link) enqueue(d *amqpclient.Received) bridge.Letter {
	p := property.Edit(d.Properties)
	if _, ok := p.Header("x-original-exchange"); !ok {
		p.SetHeader("x-original-exchange", d.Exchange)
		p.SetHeader("x-original-routing-key", d.RoutingKey)
	}
	if keys, has := p.Header("CC"); has { // the upstream has routed it by those already
		p.SetHeader("x-original-cc", keys)
		p.DeleteHeader("CC")
	}
	header, _ := p.Header(receivedFrom)
	visits, _ := header.([]any)
	i := slices.IndexFunc(visits, func(v any) bool {
		visit, _ := v.(door.Table)
		return visit["uri"] == l.up.URI.Redacted() && visit["queue"] == l.Source()
	})
	var before int64
	if i >= 0 {
		before, _ = field.Integer(visits[i].(door.Table)["visit-count"])
		p.SetHeader(receivedFrom, slices.Delete(visits, i, i+1))
	}
	return l.letter(d, p, "", l.Name, door.Table{"queue": l.Source(), "visit-count": before + 1})
}
