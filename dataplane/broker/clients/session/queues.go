package session

import (
	"context"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// Consume implements door.ChannelBackend. It starts a consumer of direct replies or of a queue. The wait for the queue's master
// ends if the user loses the permission to read.
func (c *channel) Consume(ctx context.Context, r door.Consume) error {
	if c.bytes != nil { // only shovels and federation links have a limit on unsettled bytes
		c.bytes.consume(r)
	}
	if r.Queue == replyTo {
		if err := c.access.checkVHost(); err != nil {
			return err
		}
		return c.replies.consume(r)
	}
	ctx, done := c.sess.whileAllowed(ctx, r.Queue, c.access.read)
	defer done()
	return refusalOr(ctx, c.consume(ctx, r))
}

// consume checks a consumer, records it in the channel, and attaches it at the queue's master. Under a global prefetch or with
// KeepsUnwritten, a no-ack consumer is attached with acknowledgements, and the node acknowledges each delivery once it is written to the
// client.
func (c *channel) consume(ctx context.Context, r door.Consume) error {
	q, from, err := c.readableQueue(r.Queue)
	if err != nil {
		return err
	}
	if q.IsTable() { // a local shovel needs no permission, and would run without ever getting a message
		return door.Errorf(door.AccessRefused, "queue '%s' in vhost '%s' takes no consumers: it is the broker's own", q.Name, q.Vhost)
	}
	args, err := declare.ConsumerOf(q.Vhost, q.DeclaredType(), r, c.sess.info.ClientProperties)
	if err != nil {
		return err
	}
	// HoldingExchange is true for the internal queue in which an exchange keeps messages. Unless the queue is a history, those messages are
	// delayed.
	if _, holds := q.HoldingExchange(); holds && !state.IsHistoryQueue(q.Name) {
		c.service.cfg.Log.Warn("consumer has no effect", "queue", q.Name, "vhost", q.Vhost,
			"reason", "delayed messages go only to the queues that are bound to their exchange")
	}
	if q.Type == state.Stream {
		return c.consumeStream(ctx, q, from, r, args)
	}
	if args.Exclusive && declare.SingleActive(q) {
		return callError(q, protocol.ErrExclusiveConsumer)
	}
	c.mu.Lock()
	k := consumer{info.Consumer{
		Queue: r.Queue, Tag: r.Tag, Ack: !r.NoAck, Prefetch: r.Prefetch, Exclusive: r.Exclusive, Arguments: r.Arguments.Describe(),
	}, from, nil}
	c.consumers[r.Tag] = k
	delete(c.selfAcked, r.Tag)
	if r.NoAck && (c.global.limit > 0 || r.KeepsUnwritten) {
		c.selfAcked[r.Tag], args.NoAck, args.Prefetch = true, false, 0
	}
	args.Prefetch = c.global.share(args.Prefetch) // the lower of the consumer's and the channel's prefetch
	c.mu.Unlock()
	if err = c.access.read(r.Queue); err == nil { // again: CheckConsumers may have run before the consumer was noted
		err = callError(q, c.queues.Consume(ctx, from, args))
	}
	if err != nil {
		// forget removes the consumer from the channel, and ended drops the state of its deliveries.
		c.forget(r.Tag)
		c.ended(r.Tag)
		return err
	}
	c.consumerEvent("consumer.created", k)
	if q.AutoDelete && !q.HadConsumers {
		return c.service.NoteConsumer(ctx, q)
	}
	return nil
}

// readableQueue finds a queue that the client may read from.
func (c *channel) readableQueue(name string) (*state.Queue, *queueproxy.Proxy, error) {
	if err := c.access.read(name); err != nil {
		return nil, nil, err
	}
	q, err := c.sess.queue(name)
	if err != nil {
		return nil, nil, err
	}
	return q, c.service.proxy(q), nil
}

// Cancel implements door.ChannelBackend. Deliveries that the global prefetch has held back for the consumer go back to their
// queue. An unknown tag is no error.
func (c *channel) Cancel(ctx context.Context, tag string) error {
	k, consumes := c.forget(tag)
	if !consumes && c.replies.end(tag) {
		return nil
	}
	var err error
	if consumes {
		err = c.queues.Cancel(ctx, k.queue, tag)
		c.consumerEvent("consumer.deleted", k)
	}
	c.ended(tag)
	return err
}

// Get implements door.ChannelBackend.
func (c *channel) Get(ctx context.Context, name string, noAck bool) (door.GetResult, bool, error) {
	ctx, done := c.sess.whileAllowed(ctx, name, c.access.read)
	defer done()
	q, from, err := c.readableQueue(name)
	if err == nil {
		err = declare.NotForStreams("basic.get", q)
	}
	if err != nil {
		return door.GetResult{}, false, err
	}
	d, remaining, err := c.queues.Get(ctx, from, noAck)
	if err != nil || d == nil {
		if err == nil {
			c.meters.consumed(from, info.GetEmpty, 1)
		}
		return door.GetResult{}, false, refusalOr(ctx, callError(q, err))
	}
	c.meters.got(from, noAck, d.Redelivered)
	if c.traced() {
		c.service.cfg.Tracer.Delivered(c.tapChannel(), d.Message, name, d.Redelivered)
	}
	return door.GetResult{
		Token: door.Token{Ref: from, Pos: d.ID}, Redelivered: d.Redelivered, Message: d.Message, Messages: uint32(remaining),
	}, true, nil
}

// QueuePurge implements door.ChannelBackend.
func (c *channel) QueuePurge(ctx context.Context, name string) (uint32, error) {
	if err := c.service.cfg.Node.CatchUp(ctx); err != nil { // a node that was stalled may not know yet that the permission was withdrawn
		return 0, err
	}
	ctx, done := c.sess.whileAllowed(ctx, name, c.access.read)
	defer done()
	q, _, err := c.readableQueue(name)
	if err != nil {
		return 0, err
	}
	n, err := c.service.purge(ctx, c.queues, q, c.sess.actor())
	return uint32(n), refusalOr(ctx, err)
}

// Qos implements door.ChannelBackend. It sets the limit of all consumers together, delivers what that makes room for, and tells
// each consumer's queue the consumer's new share.
func (c *channel) Qos(_ context.Context, globalPrefetch uint16) error {
	type share struct {
		consumer
		prefetch uint32
	}
	var shares []share
	c.mu.Lock()
	if c.global.limit == int(globalPrefetch) { // clients set a prefetch before each consumer, and a channel may have thousands
		c.mu.Unlock()
		return nil
	}
	c.global.set(int(globalPrefetch))
	c.deliverWaiting()
	for _, k := range c.consumers {
		own := uint32(k.Prefetch)
		if !k.Ack {
			own = 0 // a no-ack consumer has no limit of its own
		}
		shares = append(shares, share{k, c.global.share(own)})
	}
	c.mu.Unlock()
	for _, k := range shares {
		c.queues.SetPrefetch(k.queue, k.Tag, k.prefetch)
	}
	return nil
}

// Close implements door.ChannelBackend. Publishes that were accepted are completed, and unsettled deliveries go back to their queues.
func (c *channel) Close(ctx context.Context) {
	defer c.sess.removeChannel(c)
	c.replies.end("") // "" ends all consumers of direct replies
	c.endStreams()
	c.markUnwrittenUnseen() // deliveries that never reached the client count as no attempt
	c.queues.Close(ctx)
	c.dropWaitingDeliveries()
	c.meters.close()
	c.publishCloseEvents()
}
