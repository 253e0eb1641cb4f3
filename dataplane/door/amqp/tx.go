package amqp

import (
	"context"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
)

// tx is an open transaction of a channel. As in RabbitMQ, publishes, acknowledgements and rejections take effect only at the commit. The
// commit is atomic for each publish, but not across queues. It is answered when all publishes are as safe as confirmed ones.
type tx struct {
	publishes door.TxBuffer // kept in memory or, if that is short, in the spool on disk
	size      door.TxSize
	settled   []txSettlement
}

// txSettlement is an ack, nack or reject that takes effect at the commit.
type txSettlement struct {
	outcome door.Outcome
	entries []door.UnsettledDelivery
}

// txWait waits for the answers to a commit's publishes; it is used under the outbox's lock.
type txWait struct {
	active bool          // the channel is transactional, so its client gets no confirms
	nacked bool          // one of the publishes was refused
	done   chan struct{} // closed when all publishes are answered; nil while no commit waits
}

// check wakes a waiting commit once the backend has answered all its publishes, and forgets those answers.
func (t *txWait) check(c *confirms) {
	if t.active && t.done != nil && c.open == 0 {
		close(t.done)
		t.done = nil
		c.reset()
	}
}

// txSelect handles tx.select, which a channel in confirm mode may not use. Repeating it has no effect.
func (ch *channel) txSelect() error {
	if ch.confirming {
		return door.Errorf(door.PreconditionFailed, "cannot switch from confirm to tx mode")
	}
	if ch.tx == nil {
		ch.txBegin()
		ch.stats.transactional.Store(true)
		ch.out.mu.Lock()
		ch.out.tx.active = true
		ch.out.mu.Unlock()
	}
	ch.out.reply(&codec.TxSelectOk{}, false) // false: not the channel's last frame
	return nil
}

// txBegin starts an empty transaction in place of the current one.
func (ch *channel) txBegin() {
	ch.tx = &tx{publishes: ch.backend.NewTxBuffer()}
	ch.stats.setTxCounts(ch.tx)
}

// txPublish keeps a publish for the commit. It fails now if the publish would fail, or if the transaction is too large.
func (ch *channel) txPublish(accepted door.AcceptedMessage) error {
	if err := ch.backend.Check(&accepted); err != nil {
		return err
	}
	if err := ch.tx.size.Add(accepted.Size()); err != nil {
		return err
	}
	ch.stats.publishes.Add(1)
	return ch.tx.publishes.Add(accepted)
}

// txCommit handles tx.commit. It publishes the transaction's messages, settles its deliveries, and answers when the queues have confirmed
// all messages. If a queue has refused one, the channel is closed, but the rest of the transaction is not undone.
func (ch *channel) txCommit(ctx context.Context) error {
	t := ch.tx
	if t == nil {
		return door.Errorf(door.PreconditionFailed, "channel is not transactional")
	}
	ch.txBegin()
	err := t.publishes.Commit(func(a door.AcceptedMessage, _ []string) error { return ch.publishNow(ctx, &a) })
	if err != nil {
		return err
	}
	for _, s := range t.settled {
		ch.settleNow(s.outcome, s.entries)
	}
	ch.backend.Flush()
	o := &ch.out
	done := make(chan struct{})
	o.mu.Lock()
	o.tx.done = done
	o.tx.check(&o.confirms)
	o.mu.Unlock()
	select {
	case <-done:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-ch.failed:
		return ch.failErr
	}
	o.mu.Lock()
	nacked := o.tx.nacked
	o.tx.nacked = false
	o.mu.Unlock()
	if nacked {
		return door.Errorf(door.PreconditionFailed, "partial tx completion")
	}
	o.reply(&codec.TxCommitOk{}, false)
	return nil
}

// txRollback handles tx.rollback. It drops the transaction's publishes. The deliveries that the transaction has settled become
// unacknowledged again, and are not requeued.
func (ch *channel) txRollback() error {
	t := ch.tx
	if t == nil {
		return door.Errorf(door.PreconditionFailed, "channel is not transactional")
	}
	ch.txBegin()
	t.publishes.Drop()
	var back []door.UnsettledDelivery
	for _, s := range t.settled {
		back = append(back, s.entries...)
	}
	ch.out.mu.Lock()
	ch.out.unacked.PutBack(back)
	ch.out.mu.Unlock()
	ch.out.reply(&codec.TxRollbackOk{}, false)
	return nil
}
