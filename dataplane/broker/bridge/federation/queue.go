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

// A link polls its queue's demand at an interval that grows from minDemandPoll to maxDemandPoll while the queue has no consumers.
const (
	minDemandPoll = 20 * time.Millisecond
	maxDemandPoll = 500 * time.Millisecond
)

// upstreamPriority is the priority of the link's consumer, so that the upstream's own consumers get its messages first. It also keeps the
// link from counting as demand for the upstream's own federation links (queue.Demand).
const upstreamPriority = -1

var errStream = errors.New("a stream cannot be federated: take it out of the policy, and copy its messages with a shovel")

// followQueue federates a queue: it takes messages from the upstream while the local queue is empty and a consumer waits.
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
	for backoff := (retry.Backoff{First: minDemandPoll, Max: maxDemandPoll}); ; {
		need, err := l.demand(ctx)
		if err != nil {
			return err
		}
		if need.Waiting && need.Ready == 0 {
			if err := l.pullWhileDemanded(ctx); err != nil {
				return err
			}
		}
		if need.Consumers { // a consumer may become ready for more at any moment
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

// ensureQueue declares the source queue at the upstream unless it exists. It copies the local queue's properties, so that the application's
// own declaration is equivalent.
func (l *link) ensureQueue(like *state.Queue) error {
	_, err := l.up.Inspect(l.Source())
	if !amqpclient.HasReplyCode(err, door.NotFound) {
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

// demand asks the local queue's master how many messages are ready, and whether consumers wait.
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

// pullWhileDemanded takes messages until no consumer of the local queue waits for more, and then returns nil. Messages that it has taken are not
// requeued, because the upstream may count that against a delivery limit.
func (l *link) pullWhileDemanded(ctx context.Context) error {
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
		err := l.awaitEndOfDemand(run, arrived)
		close(enough)
		if err != nil {
			stop()
		}
		watched <- err
	}()
	flow := l.flow(in, l.Source(), func(d *amqpclient.Delivery) bridge.OutgoingMessage {
		select {
		case arrived <- struct{}{}:
		default:
		}
		return l.addressToQueue(d)
	})
	flow.Arguments, flow.Pause = door.Table{"x-priority": int32(upstreamPriority)}, enough
	err = flow.Run(run)
	stop()
	return cmp.Or(<-watched, err)
}

// awaitEndOfDemand returns nil when no local consumer has room for a message. It checks more often while messages arrive.
func (l *link) awaitEndOfDemand(ctx context.Context, arrived <-chan struct{}) error {
	for {
		select {
		case <-time.After(5 * minDemandPoll):
		case <-arrived:
			time.Sleep(minDemandPoll / 4)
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

// addressToQueue addresses a message to the local queue. A message that crosses the same link several times has only one entry for it in
// x-received-from, with a count.
func (l *link) addressToQueue(d *amqpclient.Delivery) bridge.OutgoingMessage {
	p := property.Edit(d.Properties)
	if _, ok := p.Header("x-original-exchange"); !ok {
		p.SetHeader("x-original-exchange", d.Exchange)
		p.SetHeader("x-original-routing-key", d.RoutingKey)
	}
	if keys, has := p.Header("CC"); has { // the upstream has already routed the message by these keys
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
