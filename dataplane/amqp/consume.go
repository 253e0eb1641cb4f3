package amqp

import (
	"context"

	"warren/dataplane/amqp/codec"
	"warren/dataplane/door"
	"warren/dataplane/outgoing"
)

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
		ch.out.reply(&codec.BasicRecoverOk{}, false)
		return nil
	case *codec.BasicRecoverAsync:
		return ch.recover(m.Requeue)
	}
	return door.Errorf(door.CommandInvalid, "unimplemented method")
}

func (ch *channel) qos(ctx context.Context, m *codec.BasicQos) error {
	if m.PrefetchSize != 0 {
		return door.Errorf(door.NotImplemented, "prefetch_size!=0 (%d)", m.PrefetchSize)
	}
	global := m.PrefetchCount
	if !m.Global {
		global = 0 // one that is not global takes the bound off the channel (RabbitMQ)
	}
	if err := ch.backend.Qos(ctx, global); err != nil {
		return err
	}
	ch.shown.global.Store(uint32(global))
	if !m.Global {
		ch.prefetch = m.PrefetchCount
		ch.shown.prefetch.Store(uint32(m.PrefetchCount))
	}
	ch.out.reply(&codec.BasicQosOk{}, false)
	return nil
}

func (ch *channel) defaultQos(ctx context.Context) error {
	each, global, err := ch.backend.DefaultQos(ctx)
	ch.prefetch = each
	ch.shown.prefetch.Store(uint32(each))
	ch.shown.global.Store(uint32(global))
	return err
}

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
	ch.consuming(c, err, m.NoWait)
	return err
}

// consumerTag is the client's, or a new one if it gave none.
func consumerTag(given string) string {
	if given == "" {
		return "amq.ctag-" + door.RandomName()
	}
	return given
}

// consuming ends the wait for consume-ok: what came for c meanwhile follows it.
func (ch *channel) consuming(c *consumer, err error, noWait bool) {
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
	var early outgoing.Tally
	for i := range c.held {
		early.Add(&c.held[i].Message)
	}
	c.held = nil
	o.w.held.Hold(&o.arrived)
	o.w.held.Release(&early)
	o.mu.Unlock()
	o.ready()
}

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

// recover requeues everything that is not settled.
func (ch *channel) recover(requeue bool) error {
	if !requeue {
		return door.Errorf(door.NotImplemented, "requeue=false")
	}
	ch.out.mu.Lock()
	entries, _ := ch.out.unacked.Take(0, true, nil)
	ch.out.mu.Unlock()
	ch.settleNow(door.Requeued, entries)
	return nil
}
