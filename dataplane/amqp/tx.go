package amqp

import (
	"context"

	"warren/dataplane/amqp/codec"
	"warren/dataplane/door"
)

// tx is an open transaction of a channel: as in RabbitMQ, publishes are kept until the commit, and so is the fate of
// deliveries. The commit is atomic for each publish, not over several queues, and is answered when all publishes are as safe
// as confirmed ones.
type tx struct {
	publishes door.Postponed
	size      door.Uncommitted
	settled   []txSettled
}

type txSettled struct {
	outcome door.Outcome
	entries []door.Unsettled
}

// txWait waits for the answers to a commit's publishes; it is used under the outbox's lock.
type txWait struct {
	active bool
	nacked bool          // one of the publishes was refused
	done   chan struct{} // closed when all are answered; nil: no commit waits
}

// check ends the wait if no publish is open.
func (t *txWait) check(c *confirms) {
	if t.active && t.done != nil && c.open == 0 {
		close(t.done)
		t.done = nil
		c.reset()
	}
}

func (ch *channel) txSelect() error {
	if ch.confirming {
		return door.Errorf(door.PreconditionFailed, "cannot switch from confirm to tx mode")
	}
	if ch.tx == nil {
		ch.txBegin()
		ch.shown.transactional.Store(true)
		ch.out.mu.Lock()
		ch.out.tx.active = true
		ch.out.mu.Unlock()
	}
	ch.out.reply(&codec.TxSelectOk{}, false)
	return nil
}

func (ch *channel) txBegin() {
	ch.tx = &tx{publishes: ch.backend.Postpone()}
	ch.shown.transaction(ch.tx)
}

// txPublish keeps a publish for the commit.
func (ch *channel) txPublish(accepted door.Accepted) error {
	if err := ch.backend.Check(&accepted); err != nil {
		return err
	}
	if err := ch.tx.size.Add(accepted.Size()); err != nil {
		return err
	}
	ch.shown.publishes.Add(1)
	return ch.tx.publishes.Add(accepted)
}

func (ch *channel) txCommit(ctx context.Context) error {
	t := ch.tx
	if t == nil {
		return door.Errorf(door.PreconditionFailed, "channel is not transactional")
	}
	ch.txBegin()
	err := t.publishes.Commit(func(a door.Accepted, _ []string) error { return ch.publishNow(ctx, &a) })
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

func (ch *channel) txRollback() error {
	t := ch.tx
	if t == nil {
		return door.Errorf(door.PreconditionFailed, "channel is not transactional")
	}
	ch.txBegin()
	t.publishes.Drop()
	var back []door.Unsettled
	for _, s := range t.settled {
		back = append(back, s.entries...)
	}
	ch.out.mu.Lock()
	ch.out.unacked.PutBack(back)
	ch.out.mu.Unlock()
	ch.out.reply(&codec.TxRollbackOk{}, false)
	return nil
}
