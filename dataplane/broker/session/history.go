package session

import (
	"context"
	"math/rand/v2"
	"slices"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/queueproxy"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/metadata/state"
)

// history reads what an x-recent-history exchange remembers, oldest first.
func (c *topology) history(ctx context.Context, name string) ([]message.Message, error) {
	q, ok := c.service.cfg.Routes.Queue(c.vhost, state.HistoryQueue(name))
	if !ok {
		return nil, nil // the exchange was just deleted
	}
	// The answer comes after what this channel has published, and waits for a new master.
	n, _, err := c.queues.Depth(ctx, c.service.proxy(q))
	if err != nil {
		return nil, callError(q, err)
	}
	if now, ok := c.service.cfg.Routes.Queue(c.vhost, q.Name); ok {
		q = now
	}
	all, err := c.service.cfg.Peek(ctx, q, int(n))
	if err != nil {
		return nil, amqp.Errorf(amqp.NotFound, "the history of exchange '%s' cannot be read at present; bind again: %v", name, err)
	}
	return all, nil
}

// replay gives the destination of a new binding the history of its source.
func (c *topology) replay(ctx context.Context, history []message.Message, b *state.Binding) error {
	var scratch exchange.Scratch
	for _, m := range history {
		var queues []*state.Queue
		if b.Kind == state.KindExchange {
			onward := m
			onward.Exchange, scratch.Pick = b.Destination, rand.Uint64()
			if err := c.service.cfg.Routes.Route(c.vhost, &onward, &scratch, func(q *state.Queue) { queues = append(queues, q) }); err != nil {
				return unroutable(c.vhost, &onward, err)
			}
		} else if q, ok := c.service.cfg.Routes.Queue(c.vhost, b.Destination); ok && !state.IsHoldingQueue(q.Name) {
			queues = append(queues, q)
		}
		var targets []*queueproxy.Proxy
		for _, q := range slices.DeleteFunc(queues, func(q *state.Queue) bool { return q.Name == state.HistoryQueue(b.Source) }) {
			targets = append(targets, c.service.proxy(q))
		}
		wait := c.queues.Publish(targets, 0, m)
		if c.queues.Flush(); wait == nil {
			continue
		}
		select {
		case <-wait:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
