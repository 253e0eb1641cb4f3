package queuehost

import (
	"context"
	"fmt"

	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// letters sends a master's dead letters to their target queues, and also the messages that operators move
// (batches.go). A target remembers each letter in order to deduplicate it, until the source queue says that it will never send the letter
// again.
type letters struct {
	c        *queueCopy
	to       declare.DeadLetters
	out      *deadletter.Outbox  // created for the first letter, because most queues never have one
	unrouted []protocol.Position // Letters that are routed to no queue. The queue process is told after the current Flush.

	batches []*batch // the messages that operators are moving or deleting
}

// send publishes one dead letter to its targets. A letter that is routed to no queue is noted for report.
//
// Applications often retry a rejected message by dead-lettering it to a delay queue and back. In the statistics, one such message must not
// look like many failed ones. So if a rejected message has died in this queue before, send tells the queue process not to count it again.
func (l *letters) send(letter *queue.Letter) {
	if c := l.c; l.out == nil {
		l.out = new(deadletter.NewOutbox(c.id, c.host.cfg.Clients, c.process, c.host.cfg.Deaths, c.log))
	}
	if letter.Reason == queue.ReasonRejected || letter.Reason == queue.ReasonDeliveryLimit {
		if headers, _ := property.HeadersOf(letter.Message.Properties); property.DiedIn(headers, l.c.q.Name) {
			l.c.process.FailedBefore()
		}
	}
	// Arrived is the earliest time at which the message may have come to the queue.
	letter.Arrived = l.c.replica.Arrivals().Of(letter.Position.Seq, l.c.process.Now()).From
	if !l.out.Send(l.c.q, l.to, letter, clock.Read(l.c.host.cfg.Clock)) {
		l.unrouted = append(l.unrouted, letter.Position)
	}
}

// report is called at the end of each batch of the copy's events. It advances the operators' batches, and tells the queue process which
// letters are done and which are parked because their targets do not accept them now. While letters wait, it keeps a timer that retries
// them.
func (l *letters) report() error {
	l.advance()
	if l.out == nil {
		return nil
	}
	done, parked := l.out.Take()
	done, l.unrouted = append(done, l.unrouted...), nil
	if l.out.Busy() && !l.c.pending(taskLetters) {
		l.c.after(taskLetters, deadletter.RetryInterval, infallible(func() { l.out.Retry(l.c.q, l.to) }))
	}
	// The process learns whether parked letters wait for a target that has refused or is down, or for one that has merely not answered yet.
	// flushAgain makes the copy call the process's Flush once more, so that the process acts on what has changed.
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
	return l.removeDone(done)
}

// removeDone removes the messages whose letters have arrived or have no target. A queue whose deletion is kept removes none: its targets may
// just have been deleted with the same virtual host, and the letters must be sent again after an undeletion.
func (l *letters) removeDone(done []protocol.Position) error {
	kept := false
	l.c.host.cfg.Metadata.View(func(s *state.State) { _, kept = s.TombstoneOf(l.c.q.ID) })
	if kept {
		return nil
	}
	if err := l.c.process.LettersDone(done); err != nil {
		return fmt.Errorf("drop dead letters: %w", err)
	}
	return nil
}

// answered handles the answer of a letter's target queue.
func (l *letters) answered(target backingqueue.ID, id backingqueue.OriginID, code protocol.Code) error {
	if l.handleMoveAnswer(target, id, code) || l.out == nil {
		return nil
	}
	if answer, at := l.out.Answered(target, id, code); answer == deadletter.Delivered {
		return l.removeDone([]protocol.Position{at})
	}
	return nil
}

// mayBeOnALink reports whether a letter may still be on its way to another node. If the master moved now, the next master's repeat could
// overtake that letter on a faster link. The target forgets a letter once the repeat is confirmed, and would store the late one again.
func (l *letters) mayBeOnALink() bool {
	if l.out == nil {
		return false
	}
	h := l.c.host
	for id := range l.out.ExpectedAnswers() {
		if target, exists := h.queue(uint64(id)); exists && target.Master != h.cfg.Self.Name {
			return true
		}
	}
	return false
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

// forget drops all letters and batches that are in flight, at the end of a master's term. The next master resends the letters that were not
// confirmed.
func (l *letters) forget() {
	for len(l.batches) > 0 {
		l.drop(l.batches[0], errUnsettled)
	}
	if l.out != nil {
		l.out.Forget()
	}
	l.unrouted = nil
	l.c.cancel(taskLetters)
}

// forgotten returns those of the letters that this queue will never send again, so that their targets may forget them. It returns
// none unless this copy is master and holds its leases.
func (l *letters) forgotten(positions []protocol.Position) []protocol.Position {
	gone, ok := l.c.process.CompletedLetters(positions)
	if !ok || !l.c.master.Load() || !l.c.leases.held() {
		return nil
	}
	return gone
}

// letterQueues implements deadletter.Queues for a host. A deadletter.Sweeper uses it to make targets forget the letters that cannot be sent
// again.
type letterQueues struct{ h *Host }

// Masters implements deadletter.Queues. It leaves out the masters that remembered no letter at the last sweep and have had no message
// since.
func (l letterQueues) Masters() (ids []backingqueue.ID) {
	for _, c := range l.h.all() {
		if c.mayRememberLetters.Load() && c.master.Load() {
			ids = append(ids, c.id)
		}
	}
	return ids
}

// Sources implements deadletter.Queues.
func (l letterQueues) Sources(ctx context.Context, target backingqueue.ID) ([]backingqueue.OriginID, error) {
	c := l.h.copy(target)
	if c == nil {
		return nil, copyaccess.ErrNoCopy
	}
	return ask(ctx, c, func() ([]backingqueue.OriginID, error) {
		sources := c.process.Sources()
		c.mayRememberLetters.Store(len(sources) > 0)
		return sources, nil
	})
}

// Forget implements deadletter.Queues.
func (l letterQueues) Forget(target backingqueue.ID, ids []backingqueue.OriginID) {
	if c := l.h.copy(target); c != nil {
		c.do(func() error { return c.process.ForgetSources(ids) })
	}
}

// Forgotten implements deadletter.Queues. A deleted queue never sends anything, unless it is kept and can be undeleted.
func (l letterQueues) Forgotten(ctx context.Context, source backingqueue.ID, letters []protocol.Position) (gone []protocol.Position, err error) {
	var q *state.Queue
	var exists, kept bool
	l.h.cfg.Metadata.View(func(s *state.State) {
		q, exists = s.QueueByID(uint64(source))
		_, kept = s.TombstoneOf(uint64(source))
	})
	switch {
	case !exists && !kept:
		return letters, nil
	case kept || q.Status == state.QueueDown:
		return nil, nil
	}
	return Remote{Caller: l.h.cfg.Peers}.forgotten(ctx, q.Master, q.ID, letters)
}
