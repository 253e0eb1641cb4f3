package queuehost

import (
	"context"
	"fmt"
	"time"

	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// letters sends the dead letters of a copy that is master, and the messages that operators move (batches.go).
type letters struct {
	c       *queueCopy
	to      declare.DeadLetters
	out     *deadletter.Outbox  // made for the first letter: most queues never have one
	nowhere []protocol.Position // letters that no queue takes: the process is told after this Flush
	retry   *time.Timer

	batches []*batch // that operators move or delete
}

// send publishes one dead letter to its targets. It tells the process if a message that has failed had died in this queue before.
// A letter that no queue takes is noted for report.
func (l *letters) send(letter *queue.Letter) {
	if c := l.c; l.out == nil {
		l.out = new(deadletter.NewOutbox(c.id, c.host.cfg.Clients, c.process, c.log))
	}
	if letter.Reason == queue.ReasonRejected || letter.Reason == queue.ReasonDeliveryLimit {
		if headers, _ := property.HeadersOf(letter.Message.Properties); property.DiedIn(headers, l.c.q.Name) {
			l.c.process.FailedBefore()
		}
	}
	letter.Arrived = l.c.replica.Arrivals().Of(letter.Position.Seq, l.c.now).From
	if !l.out.Send(l.c.q, l.to, letter, clock.Read(l.c.host.cfg.Clock)) {
		l.nowhere = append(l.nowhere, letter.Position)
	}
}

// report is called at the end of each batch. It advances the operators' batches, and tells the process which letters are done and
// which are parked because their targets do not take them now. While letters wait, it keeps a timer that tries them again.
func (l *letters) report() error {
	l.advance()
	if l.out == nil {
		return nil
	}
	done, parked := l.out.Take()
	done, l.nowhere = append(done, l.nowhere...), nil
	if l.out.Busy() && l.retry == nil {
		l.retry = time.AfterFunc(deadletter.RetryInterval, func() {
			l.c.do(func() error {
				l.retry = nil
				l.out.Retry(l.c.q, l.to)
				return nil
			})
		})
	}
	l.c.process.LettersFailing(l.out.AwaitsFailedTarget())
	if l.c.process.LettersAwaited(l.out.AwaitsSilentTarget()) {
		l.c.flushAgain = true
	}
	if len(done)+len(parked) == 0 {
		return nil
	}
	l.c.flushAgain = true
	l.c.process.LettersParked(parked)
	if len(done) == 0 {
		return nil
	}
	if err := l.c.process.LettersDone(done); err != nil {
		return fmt.Errorf("drop dead letters: %w", err)
	}
	return nil
}

// answered takes the answer of a letter's target.
func (l *letters) answered(target backingqueue.ID, id backingqueue.OriginID, code protocol.Code) error {
	if l.answeredMove(target, id, code) || l.out == nil {
		return nil
	}
	if answer, at := l.out.Answered(target, id, code); answer == deadletter.Delivered {
		return l.c.process.LettersDone([]protocol.Position{at})
	}
	return nil
}

// abandon counts the letters that are deleted with their queue.
func (l *letters) abandon() {
	c := l.c
	if !c.master.Load() {
		return
	}
	if n := c.process.Counters().DeadLetters; n > 0 {
		c.host.cfg.Deaths.Abandon(uint64(n))
		c.log.Warn("queue is deleted, and its waiting dead letters are deleted with it", "messages", n)
	}
}

// forget drops all letters and batches that are under way, at the end of a term. The next master sends again what was not
// confirmed.
func (l *letters) forget() {
	for len(l.batches) > 0 {
		l.drop(l.batches[0], errUnsettled)
	}
	if l.out != nil {
		l.out.Forget()
	}
	l.nowhere = nil
	if l.retry != nil {
		l.retry.Stop()
		l.retry = nil
	}
}

// forgotten returns those of the letters that this queue will never send again, so that their targets may forget them. It returns
// none unless this copy is master and holds its leases.
func (l *letters) forgotten(positions []protocol.Position) []protocol.Position {
	gone, ok := l.c.process.Forgotten(positions)
	if !ok || !l.c.master.Load() || !l.c.leases.held() {
		return nil
	}
	return gone
}

// letterQueues are the queues of a host, as a deadletter.Sweeper asks them.
type letterQueues struct{ h *Host }

// Masters implements deadletter.Queues. It leaves out those that remembered no letter and have had no message since.
func (l letterQueues) Masters() (ids []backingqueue.ID) {
	for _, c := range l.h.all() {
		if c.targeted.Load() && c.master.Load() {
			ids = append(ids, c.id)
		}
	}
	return ids
}

// Sources implements deadletter.Queues.
func (l letterQueues) Sources(ctx context.Context, target backingqueue.ID) ([]backingqueue.OriginID, error) {
	c := l.h.copy(target)
	if c == nil {
		return nil, errNoCopy
	}
	return ask(ctx, c, func() ([]backingqueue.OriginID, error) {
		sources := c.process.Sources()
		c.targeted.Store(len(sources) > 0)
		return sources, nil
	})
}

// Forget implements deadletter.Queues.
func (l letterQueues) Forget(target backingqueue.ID, ids []backingqueue.OriginID) {
	if c := l.h.copy(target); c != nil {
		c.do(func() error { return c.process.ForgetSources(ids) })
	}
}

// Forgotten implements deadletter.Queues. A queue that does not exist never sends anything.
func (l letterQueues) Forgotten(ctx context.Context, source backingqueue.ID, letters []protocol.Position) (gone []protocol.Position, err error) {
	q, ok := l.h.queue(uint64(source))
	switch {
	case !ok:
		return letters, nil
	case q.Status == state.QueueDown:
		return nil, nil
	}
	return Remote{Caller: l.h.cfg.Peers}.forgotten(ctx, q.Master, q.ID, letters)
}
