package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// The thresholds of docs/reference/rules/backlogs.md.
const (
	leastGraceMillis  = 60_000 // the shortest grace period, and the age at which several causes become trouble
	usualHoldFactor   = 10     // the grace period is at least this multiple of ConsumerProgress.Usual
	longestHoldFactor = 2      // and at least this multiple of ConsumerProgress.Longest
	leastRepeats      = 3      // requeues or failed retries from which messages count as returning
	// leastGrowth is by how many messages a queue must grow before consumers that have never finished a message count as stuck, and not as
	// busy with a long first task.
	leastGrowth = 10
	// fewRetries is how many messages may keep being retried in an otherwise idle queue before that counts as trouble.
	fewRetries = 10
	// hoardMillis is how long unacknowledged messages must wait at a consumer to count as a backlog.
	hoardMillis = 5000
	// restartMillis is how long a worker that has crashed may take to come back. Supervisors back off for five minutes.
	restartMillis = 600_000
)

// Queue holds the facts from which Backlog explains a queue's backlog. Most come from Figures.ConsumerProgress, the master's summary of its
// consumers' progress. Each method that returns an *admin.BacklogDiagnosis tests one possible cause, and returns nil if that cause does not
// apply.
//
// The summary's times are in milliseconds. Over the last Period, the queue has grown by Change messages, clients have Finished some, and
// Repeats counts the requeues of messages that had been delivered before. Usual is the typical time to finish a message, or 0 if none was
// finished. Poison counts the requeues of the oldest requeued message, and Retries the repeated requeues that led to a delayed retry.
type Queue struct {
	Name           string
	Stream, Paused bool
	info.Figures
}

// QueueOf joins a queue's record and its figures.
func QueueOf(q *state.Queue, f info.Figures) Queue {
	return Queue{q.Name, q.Type == state.Stream, q.Paused, f}
}

// Client describes a consumer's connection. Blocked means that the connection has published, and that the node has stopped reading from it.
type Client struct {
	Name    string
	Blocked bool
}

// Clients looks up the connection of a channel. It returns the zero Client if the channel is unknown.
type Clients func(channel info.PID) Client

// Backlog explains why messages wait in a queue. It returns nil if none waits, or if the master does not answer. A consumer whose
// connection has no name is called by its tag.
func Backlog(q Queue, clients Clients) *admin.BacklogDiagnosis {
	switch {
	case q.Paused && !q.Known:
		return verdict(admin.BacklogPaused, false, "An operator has paused the queue.")
	case q.Paused:
		return verdict(admin.BacklogPaused, false, "An operator has paused the queue, so it delivers nothing; %s.%s", q.readyClause(), q.heldSentence())
	case q.Messages == 0:
		return nil
	case q.Stream:
		return verdict(admin.BacklogIntended, false, "A stream keeps its messages after they are read, until its retention ends.")
	case state.IsHoldingQueue(q.Name):
		return verdict(admin.BacklogIntended, false, "The broker keeps %s here for its own use.", counted(q.Messages, "message"))
	case q.ConsumerProgress == nil:
		return verdict(admin.BacklogUnknown, false, "Its master cannot tell yet how the consumers get on.")
	}
	b := cmp.Or(q.stuck(clients), q.returning(), q.unconsumed(), q.retrying(), q.trend(clients), q.poisoned(), q.lingering(clients))
	if b == nil {
		return nil
	}
	b.Waiting = q.waitedMillis() / 1000
	// MQTT devices may sleep, and shovels and federation links have their own findings
	if state.IsSessionQueue(q.Name) || state.IsBuffer(q.Name) {
		b.NeedsAttention, b.Stuck = false, 0
	}
	return b
}

// NamePoison adds to the explanation b of a queue's backlog which message keeps coming back, and the command that parks it, which moves it
// to another queue. It does nothing for another cause. cluster is the cluster's ID, and node the node that the command asks.
func NamePoison(b *admin.BacklogDiagnosis, q *state.Queue, f info.Figures, cluster, node string) {
	facts := QueueOf(q, f)
	if b == nil || b.Cause != admin.BacklogReturning || f.ConsumerProgress.PoisonSeq == 0 || facts.poisoned() == nil {
		return
	}
	b.Message = selection.ID{Queue: q.ID + selection.ClusterTag(cluster), Epoch: f.ConsumerProgress.PoisonEpoch, Seq: f.ConsumerProgress.PoisonSeq}.String()
	b.Text += fmt.Sprintf(" The oldest of them has the id %s.", b.Message)
	b.Park = fmt.Sprintf("warren messages park -n %s -p %s --id %s --yes ", Quote(node), Quote(q.Vhost), b.Message)
	if strings.HasPrefix(q.Name, "-") {
		b.Park += "-- "
	}
	b.Park += Quote(q.Name)
}

// verdict builds a diagnosis. trouble says that an operator should look at the backlog.
func verdict(cause string, trouble bool, format string, args ...any) *admin.BacklogDiagnosis {
	return &admin.BacklogDiagnosis{Cause: cause, NeedsAttention: trouble, Text: fmt.Sprintf(format, args...)}
}

// gracePeriod is for how many milliseconds a consumer of this queue may settle nothing before it counts as stuck.
func (q *Queue) gracePeriod() int64 {
	// Usual and Longest are the usual and the longest time for which a consumer has held a message.
	return max(leastGraceMillis, usualHoldFactor*q.ConsumerProgress.Usual, longestHoldFactor*q.ConsumerProgress.Longest)
}

// hoarder returns the consumer that holds the backlog as unacknowledged messages, as happens without a prefetch limit. It returns nil if
// there is none.
func (q *Queue) hoarder() *info.UnackedConsumer {
	// Fullest is the consumer with the most unacknowledged messages, and Reached is when the messages that it now works on were delivered.
	// A consumer with a prefetch limit is assumed to process up to info.MaxAssumedInProgress messages at once.
	h := q.ConsumerProgress.Fullest
	if h == nil || h.Messages <= info.MaxAssumedInProgress && h.Prefetch > 0 || q.ConsumerProgress.Now.Sub(h.Reached) < hoardMillis {
		return nil
	}
	return h
}

// waitedMillis returns for how many milliseconds messages have been waiting, either ready or at a hoarder. The age of the oldest message is only
// an upper bound, since that message may have waited for a retry.
func (q *Queue) waitedMillis() (millis int64) {
	if h := q.hoarder(); h != nil {
		millis = q.ConsumerProgress.Now.Sub(h.Reached)
	}
	// Dry is when the queue last had no ready message.
	if q.MessagesReady > 0 {
		millis = max(millis, q.ConsumerProgress.Now.Sub(q.ConsumerProgress.Dry))
	}
	return min(1000*q.OldestAge, millis)
}

// readyClause returns a clause with the number of ready messages and the age of the oldest.
func (q *Queue) readyClause() string {
	if q.MessagesReady == 0 {
		return "no message is ready"
	}
	age := span(max(1000*q.OldestAge, 1000))
	if q.OldestAgeAtLeast {
		age = "at least " + age
	}
	return fmt.Sprintf("it has %s ready, and its oldest is %s old", counted(q.MessagesReady, "message"), age)
}

// heldSentence returns a sentence on the unacknowledged messages that consumers keep while the queue is paused.
func (q *Queue) heldSentence() string {
	if q.MessagesUnacknowledged == 0 {
		return ""
	}
	return fmt.Sprintf(" Consumers still hold %s.", counted(q.MessagesUnacknowledged, "message"))
}

// quiet counts the consumers that, at the given time, had held messages without settling any for the grace period. ConsumerProgress.Quiet
// lists at most info.MaxStalledConsumers consumers, the one that has settled nothing for longest first.
func (q *Queue) quiet(at clock.Even) (n int) {
	for n < len(q.ConsumerProgress.Quiet) && at.Sub(q.ConsumerProgress.Quiet[n].Since) >= q.gracePeriod() {
		n++
	}
	return n
}

// allSilentMillis is for how many milliseconds every consumer that is given messages has held some, and settled none.
func (q *Queue) allSilentMillis() int64 {
	w, working := q.ConsumerProgress, int(q.Consumers)
	if q.SingleActiveConsumerTag != "" {
		working = 1
	}
	switch named := len(w.Quiet); {
	case named == 0:
	case named >= working:
		return w.Now.Sub(w.Quiet[named-1].Since)
	case named == info.MaxStalledConsumers && w.Finished == 0: // the other consumers are not listed, so only the queue's trend shows their progress
		return min(w.Now.Sub(w.Quiet[named-1].Since), w.Period)
	}
	return 0
}

// stuck detects consumers that have settled nothing for the grace period, and distinguishes those that may only be blocked from publishing.
func (q *Queue) stuck(clients Clients) *admin.BacklogDiagnosis {
	w := q.ConsumerProgress
	stuck := q.quiet(w.Now)
	if stuck == 0 {
		return nil
	}
	first, client := w.Quiet[0], clients(w.Quiet[0].Channel)
	held := span(w.Now.Sub(first.Since))
	if first.Earlier { // the consumer has settled nothing since before this master started
		held = "at least " + held
	}
	holds := fmt.Sprintf("Consumer '%s' has held %s for %s", cmp.Or(client.Name, first.Tag), counted(first.Messages, "message"), held)
	if w.Blocked != "" { // a worker that publishes its results cannot finish
		stuck = q.quiet(w.BlockedSince) // only those that were stuck before the block began
		if stuck == 0 && client.Blocked {
			return verdict(admin.BacklogBlocked, true, "%s: its connection also publishes, and is blocked (%s).", holds, w.Blocked)
		} else if stuck == 0 {
			return verdict(admin.BacklogBlocked, true, "%s, and may be waiting to publish: publishers are blocked (%s).", holds, w.Blocked)
		}
	}
	var contrast string
	switch {
	case w.Usual == 0 && w.Change < leastGrowth: // no message was finished yet, and the queue has hardly grown
		return verdict(admin.BacklogBusy, false, "%s; none was finished yet, so it is stuck or has a long task.", holds)
	case w.Usual == 0:
		contrast = fmt.Sprintf("and has finished none, while %d more came in %s", w.Change, span(w.Period))
	case w.Finished > 0:
		contrast = "while the others take " + span(w.Usual)
	default:
		contrast = "while a message used to take " + span(w.Usual)
	}
	if stuck == len(w.Quiet) && stuck == info.MaxStalledConsumers {
		contrast += fmt.Sprintf("; at least %d consumers are stuck", stuck)
	} else if stuck > 1 {
		contrast += fmt.Sprintf("; %d consumers are stuck", stuck)
	}
	b := verdict(admin.BacklogStuck, true, "%s, %s.", holds, contrast)
	isFull := func(h info.UnackedConsumer) bool { return h.Prefetch > 0 && h.Messages >= int64(h.Prefetch) }
	b.Stuck, b.HasRoom = stuck, q.MessagesReady == 0 && !slices.ContainsFunc(w.Quiet[:stuck], isFull)
	return b
}

// returning detects a backlog that consumers cause by requeueing the same messages again and again.
func (q *Queue) returning() *admin.BacklogDiagnosis {
	w := q.ConsumerProgress
	switch {
	case w.Poison.Abandoned && q.poisoned() != nil: // a message that may crash its consumers is the cause, even if others are finished
	case w.Repeats >= leastRepeats && w.Repeats > w.Finished:
		return verdict(admin.BacklogReturning, 1000*q.OldestAge >= leastGraceMillis,
			"The same messages keep coming back: in the last %s consumers returned them %d times, and finished %s.",
			span(w.Period), w.Repeats, counted(w.Finished, "message"))
	case w.Finished > 0: // one bad message among good ones does not explain a backlog
		return nil
	}
	return q.poisoned()
}

// poisoned detects a single message that consumers keep returning, however slowly. The message stops counting when its last return is older
// than both restartMillis and twice the average time between its returns.
func (q *Queue) poisoned() *admin.BacklogDiagnosis {
	w, p := q.ConsumerProgress, q.ConsumerProgress.Poison
	if p.Times < leastRepeats || w.Now.Sub(p.Last) > max(restartMillis, 2*(p.Last.Sub(p.First))/(p.Times-1)) {
		return nil
	}
	how := "consumers have returned one %d times in %s."
	if p.Abandoned {
		how = "one has returned %d times in %s, and its last consumer ended without an answer, as in a crash."
	}
	return verdict(admin.BacklogReturning, w.Now.Sub(p.First) >= leastGraceMillis, "The same messages keep coming back: "+how, p.Times, span(w.Now.Sub(p.First)))
}

// retrying detects a queue in which every delivery fails and only leads to a delayed retry.
func (q *Queue) retrying() *admin.BacklogDiagnosis {
	w, r := q.ConsumerProgress, q.ConsumerProgress.Retries
	over := q.MessagesDelayed == 0 && w.Now.Sub(r.Last) >= q.gracePeriod()
	if r.Times < leastRepeats || r.Last.Sub(r.First) < leastGraceMillis || over {
		return nil
	}
	return verdict(admin.BacklogReturning, q.Messages > fewRetries,
		"The same messages keep coming back: in the last %s, %d delayed retries have failed and no message was finished; the queue has %s.",
		span(w.Now.Sub(r.First)), r.Times, counted(q.Messages, "message"))
}

// unconsumed detects ready messages without a consumer. That is intended in a queue that delays messages or parks dead letters.
func (q *Queue) unconsumed() *admin.BacklogDiagnosis {
	w := q.ConsumerProgress
	switch polled := w.Finished > 0 || q.MessagesUnacknowledged > 0; {
	// Clients that poll with basic.get count as consumers.
	case q.Consumers > 0 || q.MessagesReady == 0 || polled && q.MessageStats.Count(info.GetOK, info.GetNoAck) > 0:
		return nil
	case w.IsDelayQueue():
		return verdict(admin.BacklogIntended, false,
			"The queue delays messages until they expire into its dead letter exchange; %s.", q.readyClause())
	case w.IsParkingQueue():
		return verdict(admin.BacklogIntended, false, "Dead letters are parked in this queue; %s.", q.readyClause())
	// The queue used to have regular consumers, and Expired messages have expired since it last had one (Attended).
	case w.Consumed && w.Expired > 0 && w.Now.Sub(w.Attended) >= leastGraceMillis: // expiry keeps the backlog young
		return verdict(admin.BacklogNoConsumer, true, "The queue has no consumer, and %s expired in the last %s; %s.",
			counted(w.Expired, "message"), span(w.Now.Sub(w.Attended)), q.readyClause())
	}
	return verdict(admin.BacklogNoConsumer, q.waitedMillis() >= leastGraceMillis, "The queue has no consumer; %s.", q.readyClause())
}

// trend explains the backlog of a queue whose consumers work: either it is shrinking, or they are too busy.
func (q *Queue) trend(clients Clients) *admin.BacklogDiagnosis {
	w, hoarder, length := q.ConsumerProgress, q.hoarder(), q.MessagesReady
	if hoarder != nil {
		length += q.MessagesUnacknowledged
	}
	if length == 0 {
		return nil
	}
	if w.Change < 0 && w.Period > 0 {
		left := float64(length) / float64(-w.Change) * float64(w.Period)
		return verdict(admin.BacklogShrinking, false, "The backlog of %s has shrunk by %d in the last %s, and will be gone in about %s.",
			counted(length, "message"), -w.Change, span(w.Period), span(max(int64(left), 1000)))
	}
	var growth string
	if w.Change > 0 {
		growth = fmt.Sprintf("the queue has grown by %d in the last %s", w.Change, span(w.Period))
	}
	firstTask := w.Usual == 0 && q.MessagesUnacknowledged > 0
	trouble := !firstTask && q.waitedMillis() >= q.gracePeriod()
	if q.MessagesReady == 0 {
		// A single batch that arrived within the measured period does not count as trouble.
		return verdict(admin.BacklogBusy, trouble && hoarder.Messages > info.MaxAssumedInProgress && q.waitedMillis() > w.Period,
			"%s%s.", q.describeHoarder(hoarder, clients), after("; ", growth))
	}
	who := fmt.Sprintf("All %d consumers are busy", q.Consumers)
	switch {
	case q.Consumers == 0:
		who = "Clients poll the queue"
	case q.GroupCounts().Waiting() > 0 && q.ConsumerCapacity > 0.5:
		who = "Consumers have room, but messages wait for earlier ones of their keys"
	case q.Consumers == 1:
		who = "The only consumer is busy"
	case q.SingleActiveConsumerTag != "":
		who = "The single active consumer is busy"
	}
	if quiet := q.allSilentMillis(); w.Usual > 0 && quiet >= max(hoardMillis, usualHoldFactor*w.Usual) {
		who += fmt.Sprintf(", but no message was settled for %s, while one used to take %s", span(quiet), span(w.Usual))
	} else if w.Usual > 0 {
		who += ", and a message is held for " + span(w.Usual)
	}
	return verdict(admin.BacklogBusy, trouble, "%s%s; %s.", who, after(": ", growth), q.readyClause())
}

// lingering explains old messages in a queue that keeps up: one consumer is slow, or has forgotten to acknowledge some.
func (q *Queue) lingering(clients Clients) *admin.BacklogDiagnosis {
	if h := q.ConsumerProgress.Fullest; h != nil && q.ConsumerProgress.Now.Sub(h.Reached) >= leastGraceMillis {
		return verdict(admin.BacklogBusy, false, "%s.", q.describeHoarder(h, clients))
	}
	if q.MessagesUnacknowledged < q.Messages || 1000*q.OldestAge < q.gracePeriod() {
		return nil
	}
	return verdict(admin.BacklogBusy, false, "No message is ready, but consumers hold %s, and the oldest is %s old.",
		counted(q.Messages, "unacknowledged message"), span(1000*q.OldestAge))
}

// describeHoarder describes a consumer that holds many unacknowledged messages.
func (q *Queue) describeHoarder(h *info.UnackedConsumer, clients Clients) string {
	prefetch := "no prefetch"
	if h.Prefetch > 0 {
		prefetch = fmt.Sprintf("a prefetch of %d", h.Prefetch)
	}
	return fmt.Sprintf("Consumer '%s' is busy, and has %s: it holds %s, which stay there for %s",
		cmp.Or(clients(h.Channel).Name, h.Tag), prefetch, counted(h.Messages, "message"), span(q.ConsumerProgress.Now.Sub(h.Reached)))
}

// after returns separator followed by text, or "" if text is empty.
func after(separator, text string) string {
	if text == "" {
		return ""
	}
	return separator + text
}

func counted[N int64 | uint64](n N, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// span formats a duration in milliseconds for people.
func span(millis int64) string {
	const century = 100 * 365 * 24 * 3600_000 // a time.Duration overflows at about three centuries
	if millis < 1000 {
		return fmt.Sprintf("%d ms", max(millis, 1))
	}
	return admin.FormatDuration(time.Duration(min(millis, century)) * time.Millisecond)
}
