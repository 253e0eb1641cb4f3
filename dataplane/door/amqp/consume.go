package amqp

import (
	"context"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/door/outgoing"
)

// basicMethod dispatches the methods of the class basic other than publish, ack, nack and reject.
func (ch *channel) basicMethod(ctx context.Context, m codec.Method) error {
	switch m := m.(type) {
	case *codec.BasicQos:
		return ch.qos(ctx, m)
	case *codec.BasicConsume:
		return ch.consume(ctx, m)
	case *codec.BasicCancel:
		return ch.cancel(ctx, m)
	case *codec.BasicGet:
		return ch.get(ctx, m)
	case *codec.BasicRecover:
		if err := ch.recover(m.Requeue); err != nil {
			return err
		}
		ch.out.reply(&codec.BasicRecoverOk{}, false) // false: this is not the channel's last method
		return nil
	case *codec.BasicRecoverAsync:
		return ch.recover(m.Requeue)
	}
	return door.Errorf(door.CommandInvalid, "unimplemented method")
}

// qos handles basic.qos. With global, the prefetch bounds all consumers of the channel together. Without it, the prefetch applies
// to each consumer that starts later.
func (ch *channel) qos(ctx context.Context, m *codec.BasicQos) error {
	if m.PrefetchSize != 0 {
		return door.Errorf(door.NotImplemented, "prefetch_size!=0 (%d)", m.PrefetchSize)
	}
	global := m.PrefetchCount
	if !m.Global {
		global = 0 // as in RabbitMQ, a per-consumer limit removes the channel's limit
	}
	if err := ch.backend.Qos(ctx, global); err != nil {
		return err
	}
	ch.stats.global.Store(uint32(global))
	if !m.Global {
		ch.prefetch = m.PrefetchCount
		ch.stats.prefetch.Store(uint32(m.PrefetchCount))
	}
	ch.out.reply(&codec.BasicQosOk{}, false)
	return nil
}

// defaultQos gives a new channel the prefetch that the node's configuration sets.
func (ch *channel) defaultQos(ctx context.Context) error {
	each, global, err := ch.backend.DefaultQos(ctx)
	ch.prefetch = each
	ch.stats.prefetch.Store(uint32(each))
	ch.stats.global.Store(uint32(global))
	return err
}

// consume handles basic.consume. The consumer is registered as waiting before the backend is called, because the backend may
// deliver before it returns, and no delivery may precede consume-ok.
func (ch *channel) consume(ctx context.Context, m *codec.BasicConsume) error {
	queue, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	tag := consumerTag(m.ConsumerTag)
	c := &consumer{tag: tag, noAck: m.NoAck, waiting: true}
	o := &ch.out
	o.mu.Lock()
	used, others := o.consumers[tag] != nil, len(o.consumers)
	if !used {
		o.consumers[tag] = c
	}
	o.mu.Unlock()
	if used {
		return door.Errorf(door.NotAllowed, "attempt to reuse consumer tag '%s'", tag)
	}
	err = ch.backend.Consume(ctx, door.Consume{Queue: queue, Tag: tag, NoLocal: m.NoLocal, NoAck: m.NoAck, Exclusive: m.Exclusive,
		Prefetch: ch.prefetch, Arguments: m.Arguments}, others)
	ch.finishConsume(c, err, m.NoWait)
	return err
}

// consumerTag returns the tag that the client has given, or a random tag if the client gave none.
func consumerTag(given string) string {
	if given == "" {
		return "amq.ctag-" + door.RandomName()
	}
	return given
}

// finishConsume completes a basic.consume for which the backend has returned err. After an error it removes the consumer. Otherwise it
// queues consume-ok, and then the deliveries and the cancellation that arrived for c in the meantime.
func (ch *channel) finishConsume(c *consumer, err error, noWait bool) {
	o := &ch.out
	o.mu.Lock()
	c.waiting = false
	if err != nil {
		delete(o.consumers, c.tag)
	} else {
		if !noWait {
			o.push(item{kind: itemReply, m: &codec.BasicConsumeOk{ConsumerTag: c.tag}})
		}
		for i := range c.held {
			o.deliver(c, &c.held[i])
		}
		if c.gone {
			ch.cancelled(c)
		}
	}
	var early outgoing.Tally // Deliver has counted the held deliveries, and o.deliver has counted them again
	for i := range c.held {
		early.Add(&c.held[i].Message)
	}
	c.held = nil
	// o.w.held is the connection's account of the messages that wait to be written. The newly queued messages are added, and the earlier
	// count of the held deliveries is taken back.
	o.w.held.Hold(&o.uncounted)
	o.w.held.Release(&early)
	o.mu.Unlock()
	o.ready()
}

// cancel handles basic.cancel. An unknown tag is no error.
func (ch *channel) cancel(ctx context.Context, m *codec.BasicCancel) error {
	o := &ch.out
	o.mu.Lock()
	c := o.consumers[m.ConsumerTag]
	o.mu.Unlock()
	if c != nil {
		if err := ch.backend.Cancel(ctx, m.ConsumerTag); err != nil {
			return err
		}
		o.mu.Lock()
		c.gone = true
		delete(o.consumers, m.ConsumerTag)
		o.mu.Unlock()
	}
	return ch.answer(nil, m.NoWait, &codec.BasicCancelOk{ConsumerTag: m.ConsumerTag})
}

// get handles basic.get. The message takes the channel's next delivery tag, like a delivery to a consumer.
func (ch *channel) get(ctx context.Context, m *codec.BasicGet) error {
	queue, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	g, ok, err := ch.backend.Get(ctx, queue, m.NoAck)
	if err != nil {
		return err
	}
	if !ok {
		ch.out.reply(&codec.BasicGetEmpty{}, false)
		return nil
	}
	o := &ch.out
	o.mu.Lock()
	o.nextTag++
	if !m.NoAck {
		o.unacked.Add(o.nextTag, g.Token)
	}
	o.push(item{kind: itemGet, tag: o.nextTag, redelivered: g.Redelivered, count: g.Messages, msg: g.Message})
	o.mu.Unlock()
	o.ready()
	return nil
}

// recover handles basic.recover: it requeues all deliveries of the channel that are not settled.
func (ch *channel) recover(requeue bool) error {
	if !requeue {
		return door.Errorf(door.NotImplemented, "requeue=false")
	}
	ch.out.mu.Lock()
	entries, _ := ch.out.unacked.Take(0, true, nil) // tag 0 with multiple: all deliveries
	ch.out.mu.Unlock()
	ch.settleNow(door.Requeued, entries)
	return nil
}
