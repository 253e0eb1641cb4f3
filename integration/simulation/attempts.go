package simulation

import "fmt"

// mostInDoubt is how many delivery counts in a row may differ from what the consumers saw. A failure can make those
// wrong that were under way, which a prefetch limits; a second failure may follow before they are through.
const mostInDoubt = 2 * mostPrefetch

// attemptJudge compares the delivery counts of queues with the deliveries that the consumers saw.
type attemptJudge struct {
	*judge
	last      map[place]Event // delivery
	high, low map[string]int  // by queue: how many counts in a row were too high, and too low
}

func newAttemptJudge(j *judge) *attemptJudge {
	return &attemptJudge{judge: j, last: map[place]Event{}, high: map[string]int{}, low: map[string]int{}}
}

func (a *attemptJudge) event(e *Event) {
	if q := a.t.queue(e.Queue); e.Kind != Delivered || q.Members == 0 && q.Retry == 0 || q.Stream || q.mayRepeat() {
		return
	}
	at := place{e.Queue, e.Message}
	before, again := a.last[at]
	a.last[at] = *e
	want := 0
	if again {
		want = before.Attempts + 1
	}
	if e.Attempts > 0 && !e.Redelivered {
		a.complain(e, fmt.Sprintf("its delivery count is %d, and it lacks the mark of a repeated delivery", e.Attempts))
	}
	a.tally(e, a.high, e.Attempts > want, "higher")
	if again && !untoldAttempt.allows(before.Session != e.Session) {
		a.tally(e, a.low, e.Attempts < want, "lower")
	}
}

func (a *attemptJudge) tally(e *Event, streaks map[string]int, wrong bool, how string) {
	if !wrong {
		streaks[e.Queue] = 0
		return
	}
	streaks[e.Queue]++
	if streaks[e.Queue] == 1+countsUnderWay.count(mostInDoubt) {
		a.complain(e, fmt.Sprintf("more than %d delivery counts in a row are %s than the deliveries that were seen", mostInDoubt, how))
	}
}
