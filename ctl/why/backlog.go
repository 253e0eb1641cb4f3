package why

import (
	"cmp"
	"fmt"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/metadata/state"
)

// The thresholds of docs/reference/rules/backlogs.md.
const (
	patienceMillis = 60_000
	usualTimes     = 10
	longestTimes   = 2
	leastRepeats   = 3
	// leastGrowth tells consumers that never began from those at their first long task.
	leastGrowth = 10
	// Consumers hoard if each holds more than hoard messages, and these wait there for hoardMillis.
	hoard, hoardMillis = 10, 5000
)

// Queue is what a backlog is judged by.
type Queue struct {
	Name           string
	Stream, Paused bool
	info.Figures
}

// QueueOf joins a queue's record and its figures.
func QueueOf(q *state.Queue, f info.Figures) Queue {
	return Queue{q.Name, q.Type == state.Stream, q.Paused, f}
}

// Clients names the connection of a channel; "" if it cannot.
type Clients func(channel info.PID) string

// Backlog says why a queue has its messages; nil if none waits, or the master does not answer. A consumer without a
// name is called by its tag.
func Backlog(q Queue, clients Clients) *admin.Backlog {
	switch {
	case q.Paused && !q.Known:
		return verdict(admin.BacklogPaused, false, "An operator has paused the queue.")
	case q.Paused:
		return verdict(admin.BacklogPaused, false, "An operator has paused the queue, so it delivers nothing; %s.", q.waiting())
	case q.Messages == 0:
		return nil
	case q.Stream:
		return verdict(admin.BacklogIntended, false, "A stream keeps its messages after they are read, until its retention ends.")
	case state.IsHoldingQueue(q.Name):
		return verdict(admin.BacklogIntended, false, "The broker keeps %s here for its own use.", counted(q.Messages, "message"))
	case q.Work == nil:
		return verdict(admin.BacklogUnknown, false, "Its master cannot tell yet how the consumers get on.")
	}
	b := cmp.Or(q.stuck(clients), q.returning(), q.unconsumed(), q.trend())
	if b == nil {
		return nil
	}
	b.Waiting = q.waited() / 1000
	if state.IsSessionQueue(q.Name) || state.IsBuffer(q.Name) { // devices sleep, and bridges have findings of their own
		b.Trouble, b.Stuck = false, 0
	}
	return b
}

func verdict(cause string, trouble bool, format string, args ...any) *admin.Backlog {
	return &admin.Backlog{Cause: cause, Trouble: trouble, Text: fmt.Sprintf(format, args...)}
}

// patience is how many milliseconds are nothing unusual for this queue's consumers.
func (q *Queue) patience() int64 {
	return max(patienceMillis, usualTimes*q.Work.Usual, longestTimes*q.Work.Longest)
}

// hoarded reports whether the backlog lies with the consumers, as it does without a prefetch.
func (q *Queue) hoarded() bool {
	return q.MessagesReady == 0 && q.MessagesUnacknowledged > hoard*max(q.Consumers, 1) && q.Work.Usual >= hoardMillis
}

// waited is for how many milliseconds messages have been ready. The oldest may have waited for a retry instead.
func (q *Queue) waited() int64 {
	if q.hoarded() {
		return min(1000*q.OldestAge, q.Work.Usual)
	}
	if q.MessagesReady == 0 {
		return 0
	}
	return min(1000*q.OldestAge, q.Work.Now-q.Work.Dry)
}

func (q *Queue) waiting() string {
	if q.MessagesReady == 0 {
		return "no message is ready"
	}
	age := span(max(1000*q.OldestAge, 1000))
	if q.OldestAgeAtLeast {
		age = "at least " + age
	}
	return fmt.Sprintf("it has %s ready, and its oldest is %s old", counted(q.MessagesReady, "message"), age)
}

func (q *Queue) stuck(clients Clients) *admin.Backlog {
	w, stuck := q.Work, 0
	for stuck < len(w.Quiet) && w.Now-w.Quiet[stuck].Since >= q.patience() {
		stuck++
	}
	if stuck == 0 {
		return nil
	}
	first := w.Quiet[0]
	holds := fmt.Sprintf("Consumer '%s' has held %s for %s", cmp.Or(clients(first.Channel), first.Tag),
		counted(first.Messages, "message"), span(w.Now-first.Since))
	var contrast string
	switch {
	case w.Usual == 0 && w.Change < leastGrowth:
		return verdict(admin.BacklogBusy, false, "%s; none was finished yet, so it is stuck or has a long task.", holds)
	case w.Usual == 0:
		contrast = fmt.Sprintf("and has finished none, while %d more came in %s", w.Change, span(w.Period))
	case w.Finished > 0:
		contrast = "while the others take " + span(w.Usual)
	default:
		contrast = "while a message used to take " + span(w.Usual)
	}
	if stuck == len(w.Quiet) && stuck == info.MostQuiet {
		contrast += fmt.Sprintf("; at least %d consumers are stuck", stuck)
	} else if stuck > 1 {
		contrast += fmt.Sprintf("; %d consumers are stuck", stuck)
	}
	b := verdict(admin.BacklogStuck, true, "%s, %s.", holds, contrast)
	b.Stuck = stuck
	return b
}

func (q *Queue) returning() *admin.Backlog {
	w := q.Work
	if w.Repeats < leastRepeats || w.Repeats <= w.Finished {
		return nil
	}
	return verdict(admin.BacklogReturning, 1000*q.OldestAge >= patienceMillis,
		"The same messages keep coming back: in the last %s consumers returned them %d times, and finished %s.",
		span(w.Period), w.Repeats, counted(w.Finished, "message"))
}

func (q *Queue) unconsumed() *admin.Backlog {
	w := q.Work
	switch polled := w.Finished > 0 || q.MessagesUnacknowledged > 0; {
	case q.Consumers > 0 || q.MessagesReady == 0 || polled && q.MessageStats.Count(info.Got, info.GotNoAck) > 0:
		return nil
	case w.Expiring && !w.Consumed:
		return verdict(admin.BacklogIntended, false,
			"The queue delays messages until they expire into its dead letter exchange; %s.", q.waiting())
	case w.Death != "" && (w.Death != "expired" || !w.Consumed): // else it is fed by a delay queue
		return verdict(admin.BacklogIntended, false, "Dead letters are parked in this queue; %s.", q.waiting())
	}
	return verdict(admin.BacklogNoConsumer, q.waited() >= patienceMillis, "The queue has no consumer; %s.", q.waiting())
}

func (q *Queue) trend() *admin.Backlog {
	w, length := q.Work, cmp.Or(q.MessagesReady, q.MessagesUnacknowledged)
	if q.MessagesReady == 0 && !q.hoarded() {
		return nil
	}
	if w.Change < 0 && w.Period > 0 {
		left := float64(length) / float64(-w.Change) * float64(w.Period)
		return verdict(admin.BacklogShrinking, false, "The backlog of %s has shrunk by %d in the last %s, and will be gone in about %s.",
			counted(length, "message"), -w.Change, span(w.Period), span(max(int64(left), 1000)))
	}
	who := fmt.Sprintf("All %d consumers are busy", q.Consumers)
	switch {
	case q.Consumers == 0:
		who = "Clients poll the queue"
	case q.Consumers == 1:
		who = "The only consumer is busy"
	case q.SingleActiveConsumerTag != "":
		who = "The single active consumer is busy"
	}
	if w.Usual > 0 {
		who += ", and a message takes " + span(w.Usual)
	}
	if w.Change > 0 {
		who += fmt.Sprintf(": the queue has grown by %d in the last %s", w.Change, span(w.Period))
	}
	if q.hoarded() { // a batch that came within the period is no growth
		grows := w.Change >= leastGrowth && q.waited() > max(patienceMillis, w.Period)
		return verdict(admin.BacklogBusy, grows, "%s; no prefetch holds messages back, so %d are unacknowledged.", who, length)
	}
	firstTask := w.Usual == 0 && q.MessagesUnacknowledged > 0
	return verdict(admin.BacklogBusy, !firstTask && q.waited() >= q.patience(), "%s; %s.", who, q.waiting())
}

func counted[N int64 | uint64](n N, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

func span(millis int64) string {
	const century = 100 * 365 * 24 * 3600_000 // a Duration ends soon after
	if millis < 1000 {
		return fmt.Sprintf("%d ms", max(millis, 1))
	}
	return admin.Span(time.Duration(min(millis, century)) * time.Millisecond)
}
