package bridge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/dataplane/door/amqp/amqpclient"
)

// In the ack modes on-publish and no-ack, the source forgets a message whatever the destination does with it. A run still asks for
// confirms, without waiting for them, in order to count which messages have arrived and which were dropped. Such an unanswered publish is
// called observed, and run.observed counts them.

// maxObserved limits the observed publishes that have no answer yet. The run waits at that limit.
const maxObserved = 1 << 16

// A job that has dropped a message shows as blocked for at least dropsShownAtLeast, so that a destination which accepts only some messages
// is noticed. After that, the status ends when the destination has accepted a later message, or else after dropsShownAtMost.
const (
	dropsShownAtLeast = 5 * time.Second
	dropsShownAtMost  = 10 * time.Minute
)

var (
	errDropRefused    = errors.New("the destination's queue is full or down, or too few of its mirrors are in sync")
	errDropUnanswered = errors.New("the destination did not answer")
)

// readObservedAnswers counts the destination's answers to observed publishes, which are those that the source was told to forget without waiting
// for a confirm. Confirmed ones count as moved, and nacked or returned ones as dropped.
func (r *run) readObservedAnswers() {
	refused, lastRefused := 0, false
	for ; r.observed > 0; r.observed-- {
		v, ok := r.to.NextVerdict()
		if !ok {
			break
		}
		lastRefused = v != amqpclient.Confirmed
		if lastRefused {
			refused++
		} else {
			r.confirmedUncounted++
		}
	}
	returned := r.to.TakeReturns() // read after the confirms, because a return arrives before its confirm
	// A returned message is confirmed as well, and must not count as moved. The count is negative while such confirms are still to come.
	r.confirmedUncounted -= returned
	r.destinationQueueGone = r.destinationQueueGone || returned > 0 && r.Depth != nil
	r.Progress.dropped(returned, errUnroutable)
	r.Progress.dropped(refused, r.refusalOr(errDropRefused))
	if r.confirmedUncounted > 0 {
		r.Progress.arrived(r.confirmedUncounted, !lastRefused && returned == 0)
		r.confirmedUncounted = 0
	}
}

// awaitObserved gives the destination a little time for its last answers.
func (r *run) awaitObserved(ctx context.Context) {
	late := time.After(finishTimeout)
	for r.observed > 0 && r.to.Err() == nil {
		select {
		case <-r.to.Notifications():
			r.readObservedAnswers()
		case <-late:
			return
		case <-ctx.Done():
			return
		}
	}
}

// dropUnansweredObserved counts as dropped the observed publishes that still have no answer when the run ends.
func (r *run) dropUnansweredObserved() {
	cause := closed("destination", r.to.Err())
	if cause == nil {
		cause = errDropUnanswered
	}
	r.readObservedAnswers()
	r.Progress.dropped(r.observed, cause)
}

// drops counts a job's messages that the source has forgotten and the destination has not confirmed.
type drops struct {
	count         uint64
	cause         error     // the cause of the last drop
	last          time.Time // when the last drop happened; zero if the drops were dismissed
	laterAccepted bool      // the destination has accepted a later message
}

// shown reports whether the drops are recent enough to make the job's status blocked.
func (d drops) shown() bool {
	since := time.Since(d.last)
	return since < dropsShownAtLeast || !d.laterAccepted && since < dropsShownAtMost
}

func (d drops) reason() string {
	return fmt.Sprintf("messages are dropped, because only the ack-mode on-confirm waits for the destination (%d so far): %v",
		d.count, d.cause)
}

// dropped counts n lost messages, and logs a warning when a period of drops begins.
func (p *Progress) dropped(n int, cause error) {
	if n == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	begins := !p.drops.shown()
	p.drops = drops{count: p.drops.count + uint64(n), cause: cause, last: time.Now()}
	if begins {
		p.status.Changed = p.drops.last
		p.log.Warn("shovel or link drops messages", "error", p.drops.reason())
	}
}

// arrived counts n messages as moved. newest says that no message was dropped after them.
func (p *Progress) arrived(n int, newest bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Moved += uint64(n)
	p.drops.laterAccepted = p.drops.laterAccepted || newest
}

func (p *Progress) readDrops() drops {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.drops
}

// dismissDrops removes the drops from the job's state after an operator's restart, but keeps their count.
func (p *Progress) dismissDrops() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.drops.last = time.Time{}
}
