package simulation

import (
	"fmt"
	"time"
)

// retryJudge checks that a message which a consumer has given back waits for its queue's delay.
type retryJudge struct {
	*judge
	returned map[place]time.Duration
	early    map[string]int // by queue: how many in a row
}

func newRetryJudge(j *judge) *retryJudge {
	return &retryJudge{judge: j, returned: map[place]time.Duration{}, early: map[string]int{}}
}

func (r *retryJudge) event(e *Event) {
	at, delay := place{e.Queue, e.Message}, r.t.queue(e.Queue).Retry
	if delay > 0 && e.Kind == Returned {
		r.returned[at] = e.At
	}
	since, waited := r.returned[at]
	if e.Kind != Delivered || !waited {
		return
	}
	delete(r.returned, at)
	if e.At >= since+delay-sharedTime.grants(skew) {
		r.early[e.Queue] = 0
	} else {
		r.early[e.Queue]++
		if r.early[e.Queue] > earlyRetry.count(mostPrefetch) {
			r.complain(e, fmt.Sprintf("%d retries in a row came early; this one was given back at %s", r.early[e.Queue], since))
		}
	}
}
