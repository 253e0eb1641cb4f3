package bridge

import (
	"context"
	"errors"
	"slices"
	"time"

	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/retry"
)

// leftover is the queue that a replaced job (a shovel or federation link) still has at its source, for as long as the job's Clean goes on.
// Problems with it show in the status of the next job with the same key.
type leftover struct {
	// progress tracks the moving of the queue's messages. It is Blocked while they cannot be moved.
	progress *Progress
	gone     chan struct{}
}

const leftoverWaits = "messages wait in the queue at an earlier source"

// trackLeftover registers a leftover until forget is called.
func (r *Runner) trackLeftover(key Key) (l leftover, forget func()) {
	l = leftover{DiscardProgress(), make(chan struct{})}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leftovers[key] = append(r.leftovers[key], l)
	return l, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		close(l.gone)
		r.leftovers[key] = slices.DeleteFunc(r.leftovers[key], func(other leftover) bool { return other == l })
		if len(r.leftovers[key]) == 0 {
			delete(r.leftovers, key)
		}
	}
}

// withLeftovers returns a job's status, changed to Blocked while messages are stuck in the queue of an earlier definition.
// The caller holds mu.
func (r *Runner) withLeftovers(s Status) Status {
	for _, l := range r.leftovers[s.Key] {
		if old := l.progress.read(); old.State == Blocked && (s.State == Running || s.Reason == endsAfterLeftovers) {
			s.State, s.Reason = Blocked, leftoverWaits+": "+old.Reason
		}
	}
	return s
}

const endsAfterLeftovers = "the shovel ends when the queue at its earlier source has been reached and emptied"

// awaitLeftovers waits until the job's leftovers are gone, because a finished job removes its definition, which would abandon their
// messages. It returns false if ctx has ended.
func (r *Runner) awaitLeftovers(ctx context.Context, now *running) bool {
	r.mu.Lock()
	all := slices.Clone(r.leftovers[now.Key])
	r.mu.Unlock()
	for _, l := range all {
		now.progress.change(func(s *Status) { s.State, s.Reason = Blocked, endsAfterLeftovers })
		select {
		case <-l.gone:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// A job's Clean has cleanTimeout for each attempt. The waits between them double from a second to a little over an hour.
const (
	cleanTimeout  = 5 * time.Second
	cleanAttempts = 13
	// longestEmptyingPause caps the doubling waits after ErrNotEmpty.
	longestEmptyingPause = 30 * time.Second
)

// clean calls the Clean of a job that has ended until it succeeds. While the queue has messages or is down, it tries for as
// long as the node runs; other failures are retried cleanAttempts times. It calls ended only after the first attempt, so
// that this attempt cannot remove what the next job of the key declares.
func (r *Runner) clean(now *running, ended func()) {
	defer r.releaseSource(now)
	defer ended()
	left, forget := r.trackLeftover(now.Key)
	defer forget()
	// emptying is nil until Clean has reported that messages must be moved (ErrEmptying), or the queue is down. From then on Clean may move
	// messages, and reports to emptying. ErrNotEmpty means that the messages cannot be moved at present.
	var emptying *Progress
	for attempt, wait := 0, time.Second; r.life.Err() == nil; {
		err := r.cleanOnce(now, emptying)
		if err == nil || r.life.Err() != nil {
			return
		}
		ended()                             // lets the next job of the key start; may be called repeatedly
		down := amqpclient.IsQueueDown(err) // a queue that is down may hold messages, so it is treated as if it did
		firstDown := down && emptying == nil
		if errors.Is(err, ErrEmptying) || firstDown {
			if emptying == nil {
				now.progress.log.Warn(leftoverWaits, "error", err)
			}
			emptying = left.progress
			continue
		}
		if emptying != nil {
			emptying.Refused(err)
		}
		if errors.Is(err, ErrNotEmpty) || down {
			if wait == time.Second { // only before the first wait
				now.progress.log.Warn(leftoverWaits, "error", err)
			}
			retry.Sleep(r.life, wait)
			wait = retry.Backoff{Max: longestEmptyingPause}.After(wait)
			continue
		}
		if attempt == cleanAttempts {
			now.progress.log.Error("queue of a removed link stays at the other broker; delete it there", "error", err)
			return
		}
		now.progress.log.Warn("could not delete the queue of a removed link; trying again", "error", err)
		retry.Sleep(r.life, time.Second<<attempt)
		attempt++
	}
}

// cleanOnce calls Clean once: with a time limit, or without one if Clean is to move messages.
func (r *Runner) cleanOnce(now *running, emptying *Progress) error {
	if emptying != nil {
		return now.Clean(r.life, emptying)
	}
	ctx, cancel := context.WithTimeout(r.life, cleanTimeout)
	defer cancel()
	return now.Clean(ctx, nil)
}
