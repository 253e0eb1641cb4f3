package amqp

import "context"

func (ch *channel) basicMethod(ctx context.Context, m method) error {
	switch m := m.(type) {
	case *basicQos:
		return ch.qos(ctx, m)
	case *basicConsume:
		return ch.consume(ctx, m)
	case *basicCancel:
		return ch.cancel(ctx, m)
	case *basicGet:
		return ch.get(ctx, m)
	case *basicRecover:
		if err := ch.recover(m.Requeue); err != nil {
			return err
		}
		ch.out.reply(&basicRecoverOk{}, false)
		return nil
	case *basicRecoverAsync:
		return ch.recover(m.Requeue)
	}
	return Errorf(CommandInvalid, "unimplemented method")
}

func (ch *channel) qos(ctx context.Context, m *basicQos) error {
	if m.PrefetchSize != 0 {
		return Errorf(NotImplemented, "prefetch_size!=0 (%d)", m.PrefetchSize)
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
	ch.out.reply(&basicQosOk{}, false)
	return nil
}

// defaultQos gives a client's new channel the configured prefetch. The node's own connections choose theirs.
func (ch *channel) defaultQos(ctx context.Context) error {
	cfg := &ch.conn.srv.cfg
	if cfg.Prefetch == 0 || ch.conn.local != nil {
		return nil
	}
	ch.prefetch = cfg.Prefetch
	ch.shown.prefetch.Store(uint32(cfg.Prefetch))
	if !cfg.GlobalPrefetch {
		return nil
	}
	ch.shown.global.Store(uint32(cfg.Prefetch))
	return ch.backend.Qos(ctx, cfg.Prefetch)
}

func (ch *channel) consume(ctx context.Context, m *basicConsume) error {
	queue, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	tag := consumerTag(m.ConsumerTag)
	if ch.conn.ticket.withholds(queue) {
		return ch.answer(nil, m.NoWait, &basicConsumeOk{ConsumerTag: tag})
	}
	c := &consumer{tag: tag, noAck: m.NoAck, waiting: true}
	cfg, o := &ch.conn.srv.cfg, &ch.out
	o.mu.Lock()
	used, full := o.consumers[tag] != nil, cfg.MaxConsumers > 0 && len(o.consumers) >= cfg.MaxConsumers
	if !used && !full {
		o.consumers[tag] = c
	}
	o.mu.Unlock()
	if used {
		return Errorf(NotAllowed, "attempt to reuse consumer tag '%s'", tag)
	}
	if full {
		return Errorf(NotAllowed, "reached maximum (%d) of consumers per channel", cfg.MaxConsumers)
	}
	err = ch.backend.Consume(ctx, Consume{Queue: queue, Tag: tag, NoLocal: m.NoLocal, NoAck: m.NoAck, Exclusive: m.Exclusive,
		Prefetch: ch.prefetch, Arguments: m.Arguments, WindowMessages: cfg.WindowMessages, WindowBytes: cfg.WindowBytes})
	ch.consuming(c, err, m.NoWait)
	return err
}

// consumerTag is the client's, or a new one if it gave none.
func consumerTag(given string) string {
	if given == "" {
		return "amq.ctag-" + randomName()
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
			o.push(item{kind: itemReply, m: &basicConsumeOk{ConsumerTag: c.tag}})
		}
		for i := range c.held {
			o.deliver(c, &c.held[i])
		}
		if c.gone {
			ch.cancelled(c)
		}
	}
	c.held = nil
	o.mu.Unlock()
	o.ready()
}

func (ch *channel) cancel(ctx context.Context, m *basicCancel) error {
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
	return ch.answer(nil, m.NoWait, &basicCancelOk{ConsumerTag: m.ConsumerTag})
}

func (ch *channel) get(ctx context.Context, m *basicGet) error {
	queue, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	if ch.conn.ticket.withholds(queue) {
		return ch.answer(nil, false, &basicGetEmpty{})
	}
	g, ok, err := ch.backend.Get(ctx, queue, m.NoAck)
	if err != nil {
		return err
	}
	if !ok {
		ch.out.reply(&basicGetEmpty{}, false)
		return nil
	}
	o := &ch.out
	o.mu.Lock()
	o.nextTag++
	if !m.NoAck {
		o.unacked.add(o.nextTag, g.Token)
	}
	o.push(item{kind: itemGet, tag: o.nextTag, redelivered: g.Redelivered, count: g.Messages, msg: g.Message})
	o.mu.Unlock()
	o.ready()
	return nil
}

// recover requeues everything that is not settled.
func (ch *channel) recover(requeue bool) error {
	if !requeue {
		return Errorf(NotImplemented, "requeue=false")
	}
	ch.out.mu.Lock()
	entries, _ := ch.out.unacked.take(0, true, nil)
	ch.out.mu.Unlock()
	ch.settleNow(Requeued, entries)
	return nil
}
