package session

import (
	"context"
	"math"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/message/property"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// A channel implements door.LinkBackend, the additional operations that the links of AMQP 1.0 need.
var _ door.LinkBackend = (*channel)(nil)

// CheckTarget implements door.LinkBackend. It refuses an exchange that the user may not write to, that is missing, or that is
// internal.
func (c *topology) CheckTarget(ctx context.Context, exchange string) error {
	if err := c.access.exchange(rights.Write, exchange); err != nil || exchange == "" {
		return err
	}
	if err := c.find(ctx, exchange, state.KindExchange); err != nil {
		return err
	}
	return c.refuseIfInternal(exchange)
}

// refuseIfInternal refuses an internal exchange, to which clients may not publish.
func (c *topology) refuseIfInternal(exchange string) error {
	if x, _ := c.service.cfg.Routes.Exchange(c.vhost, exchange); x.Internal {
		return door.Errorf(door.AccessRefused, "cannot publish to internal exchange '%s' in vhost '%s'",
			exchange, c.vhost).OfKind(door.ReservedName)
	}
	return nil
}

// FindQueue implements door.LinkBackend. It describes a queue from the metadata, and with count asks the master for the numbers of
// messages and consumers, for which the user needs a permission on the queue. The name of a waiting consumer of direct replies is
// described as a volatile queue.
func (c *topology) FindQueue(ctx context.Context, name string, count bool) (d door.QueueDetails, err error) {
	if err := c.access.checkVHost(); err != nil {
		return d, err
	}
	if isReplyName(name) && reachableFrom(c.vhost, name) && c.service.awaitsReplies(ctx, name) {
		return door.QueueDetails{Type: "rabbit_volatile_queue", Exclusive: true, AutoDelete: true, Consumers: 1}, nil
	}
	if count && !isReplyName(name) { // checked before the lookup, so that a refusal does not reveal whether the queue exists
		if err := c.access.checkAnyPermission(name); err != nil {
			return d, err
		}
	}
	q, exists := c.service.cfg.Routes.Queue(c.vhost, name)
	if !exists { // it may have been declared through another node
		if err := c.service.cfg.Node.CatchUp(ctx); err != nil {
			return d, refusalOr(ctx, err)
		}
		q, exists = c.service.cfg.Routes.Queue(c.vhost, name)
		if !exists {
			return d, noQueueError(name, c.vhost)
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

// BindingArguments implements door.LinkBackend. It returns the arguments of each binding with b's source, destination and routing
// key, from up-to-date metadata. The user needs the permissions to make such a binding.
func (c *topology) BindingArguments(ctx context.Context, b door.Binding, toExchange bool) (all []door.Table, _ error) {
	kind := state.KindQueue
	if toExchange {
		kind = state.KindExchange
	}
	if err := c.service.cfg.Node.CatchUp(ctx); err != nil {
		return nil, refusalOr(ctx, err)
	}
	if err := c.access.binding(b, kind); err != nil {
		return nil, err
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

// consumerByTag returns the consumer with the tag, or the zero consumer if no consumer of a queue or stream has that tag.
func (c *channel) consumerByTag(tag string) consumer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.consumers[tag]
}

// Allow implements door.LinkBackend. It sets the total number of deliveries that the consumer may receive, including past ones. That total
// expresses the link's credit in AMQP 1.0.
func (c *channel) Allow(tag string, total uint64) {
	if k := c.consumerByTag(tag); k.stream != nil {
		k.stream.allowed.Store(int64(min(total, math.MaxInt64)))
		k.stream.wake()
	} else if k.queue != nil {
		c.queues.SetCredit(k.queue, tag, total)
	}
}

// Sync implements door.LinkBackend. It returns when the consumer has got what its credit allows at present. For a queue it asks
// the master for the depth, because a master sends its deliveries before it answers a call.
func (c *channel) Sync(ctx context.Context, tag string) door.Backlog {
	if k := c.consumerByTag(tag); k.stream != nil {
		k.stream.sync(ctx)
	} else if k.queue != nil {
		ready, consumers, err := c.queues.Depth(ctx, k.queue) // a queue that cannot answer delivers nothing
		return door.Backlog{Known: err == nil, Ready: ready, Due: ready > 0 && c.servesEveryConsumer(k.Queue, consumers == 1)}
	}
	return door.Backlog{}
}

// servesEveryConsumer reports whether each consumer of a queue can expect messages. That is not so if the queue is paused, or has a single
// active consumer and several consumers. alone says that the queue has only one.
func (c *channel) servesEveryConsumer(queue string, alone bool) (all bool) {
	c.service.cfg.Node.View(func(s *state.State) {
		q, found := s.Queue(c.vhost, queue)
		all = found && !q.Paused && (alone || !declare.SingleActive(q))
	})
	return all
}

// Annotate implements door.LinkBackend. It sends the queue the headers that a delivery's message shall have when it is delivered
// again or dead-lettered.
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
