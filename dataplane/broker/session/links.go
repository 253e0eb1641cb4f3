package session

import (
	"context"
	"math"

	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/rights"
	"warren/dataplane/door"
	"warren/dataplane/message/property"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

var _ door.LinkBackend = (*channel)(nil)

// CheckTarget implements door.LinkBackend.
func (c *topology) CheckTarget(ctx context.Context, exchange string) error {
	if err := c.access.exchange(rights.Write, exchange); err != nil || exchange == "" {
		return err
	}
	if err := c.find(ctx, exchange, state.KindExchange); err != nil {
		return err
	}
	return c.notInternal(exchange)
}

func (c *topology) notInternal(exchange string) error {
	if x, _ := c.service.cfg.Routes.Exchange(c.vhost, exchange); x.Internal {
		return door.Errorf(door.AccessRefused, "cannot publish to internal exchange '%s' in vhost '%s'",
			exchange, c.vhost).OfKind(door.ReservedName)
	}
	return nil
}

// FindQueue implements door.LinkBackend.
func (c *topology) FindQueue(ctx context.Context, name string, count bool) (d door.QueueDetails, err error) {
	if err := c.access.enter(); err != nil {
		return d, err
	}
	if isReplyName(name) && reachableFrom(c.vhost, name) && c.service.awaitsReplies(ctx, name) {
		return door.QueueDetails{Type: "rabbit_volatile_queue", Exclusive: true, AutoDelete: true, Consumers: 1}, nil
	}
	q, exists := c.service.cfg.Routes.Queue(c.vhost, name)
	if !exists { // it may have been declared through another node
		if err := c.service.cfg.Node.CatchUp(ctx); err != nil {
			return d, refusalOr(ctx, err)
		}
		q, exists = c.service.cfg.Routes.Queue(c.vhost, name)
		if !exists {
			return d, noQueue(name, c.vhost)
		}
	}
	d = door.QueueDetails{
		Type: q.Type.String(), Durable: q.Durable, AutoDelete: q.AutoDelete, Exclusive: q.Exclusive, Master: q.Master,
	}
	for _, m := range q.Members {
		d.Members = append(d.Members, m.Node)
	}
	d.Arguments, _ = declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
	if count {
		d.Messages, d.Consumers, err = c.queues.Depth(ctx, c.service.proxy(q))
	}
	return d, callError(q, err)
}

// BindingArguments implements door.LinkBackend.
func (c *topology) BindingArguments(ctx context.Context, b door.Binding, toExchange bool) (all []door.Table, _ error) {
	if err := c.access.enter(); err != nil {
		return nil, err
	}
	if err := c.service.cfg.Node.CatchUp(ctx); err != nil {
		return nil, refusalOr(ctx, err)
	}
	kind := state.KindQueue
	if toExchange {
		kind = state.KindExchange
	}
	c.service.cfg.Node.View(func(s *state.State) {
		for _, stored := range s.BindingsTo(c.vhost, kind, b.Destination) {
			if stored.Source == b.Source && stored.RoutingKey == b.RoutingKey {
				args, _ := declare.Arguments(stored.Arguments) // arguments that cannot be read have no effect
				all = append(all, args)
			}
		}
	})
	return all, nil
}

// ReplyName implements door.LinkBackend.
func (c *channel) ReplyName(tag string) string { return c.replies.nameOf(tag) }

// consumerOf is the zero consumer for a tag that has no queue.
func (c *channel) consumerOf(tag string) consumer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.consumers[tag]
}

// Allow implements door.LinkBackend.
func (c *channel) Allow(tag string, total uint64) {
	if k := c.consumerOf(tag); k.stream != nil {
		k.stream.allowed.Store(int64(min(total, math.MaxInt64)))
		k.stream.wake()
	} else if k.queue != nil {
		c.queues.Allow(k.queue, tag, total)
	}
}

// Sync implements door.LinkBackend. A master delivers before it answers calls.
func (c *channel) Sync(ctx context.Context, tag string) door.Backlog {
	if k := c.consumerOf(tag); k.stream != nil {
		k.stream.sync(ctx)
	} else if k.queue != nil {
		ready, consumers, err := c.queues.Depth(ctx, k.queue) // a queue that cannot answer delivers nothing
		return door.Backlog{Known: err == nil, Ready: ready, Due: ready > 0 && c.servesAll(k.Queue, consumers == 1)}
	}
	return door.Backlog{}
}

// servesAll reports whether each consumer of a queue gets messages.
func (c *channel) servesAll(queue string, alone bool) (all bool) {
	c.service.cfg.Node.View(func(s *state.State) {
		q, found := s.Queue(c.vhost, queue)
		all = found && !q.Paused && (alone || !declare.SingleActive(q))
	})
	return all
}

// Annotate implements door.LinkBackend.
func (c *channel) Annotate(t door.Token, headers door.Table) error {
	if len(headers) == 0 {
		return nil
	}
	note, err := property.Append(nil, property.List{Present: property.Headers, Headers: headers})
	if err != nil || len(note) > protocol.MaxNote {
		return door.Errorf(door.PreconditionFailed, "the annotations of an outcome have at most %d bytes", protocol.MaxNote)
	}
	c.queues.Annotate(queueOf(t.Ref), t.Pos, note)
	return nil
}
