package why

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/mirror"
	"warren/metadata/state"
)

// This file describes the failures that do not show in the length of a queue, and the messages in doubt. Messages are in doubt if a copy
// has returned with them after its queue had continued without them, so that its node has put them in quarantine.

// Problems lists the problems of a queue that its length does not show: slow confirms, rejections, dropped dead letters, expiry and
// overflow.
func Problems(q *state.Queue, f info.Figures, v Vitals, now time.Time) (all []admin.QueueProblem) {
	if s := v.ExplainSlowConfirms(q); s != nil {
		all = append(all, s.QueueProblem)
	}
	if f.Rejections != nil {
		all = append(all, admin.QueueProblem{Cause: admin.ProblemRejecting, Text: fmt.Sprintf("Queue '%s' %s.", q.Name, DescribeRejections(f.Rejections, now))})
	}
	if f.DroppedLetters != nil {
		text := fmt.Sprintf("The dead letters of '%s' %s.", q.Name, DescribeDroppedLetters(f.DroppedLetters, now))
		all = append(all, admin.QueueProblem{Cause: admin.ProblemDropped, Text: text})
	}
	if expiring := DescribeExpiry(q, f, now); expiring != "" {
		all = append(all, admin.QueueProblem{Cause: admin.ProblemExpiring, Text: fmt.Sprintf("Queue '%s' %s.", q.Name, expiring)})
	}
	if f.Overflow != nil {
		all = append(all, admin.QueueProblem{Cause: admin.ProblemFull, Text: describeOverflow(*f.Overflow, f.Discarded)})
	}
	return all
}

// DescribeRejections describes a queue's rejections. The caller puts the queue's name before the text.
func DescribeRejections(r *info.Rejections, now time.Time) string {
	text := fmt.Sprintf("has rejected everything %s: %s", since(r.Run, now), counted(r.Messages, "message"))
	switch {
	case r.Unanswered:
		text = fmt.Sprintf("gets its messages back without an answer %s, as when consumers crash: %s", since(r.Run, now), counted(r.Messages, "message"))
	case r.Acknowledged > 0:
		text = fmt.Sprintf("has rejected nearly everything %s: %d of %d messages", since(r.Run, now), r.Messages, r.Messages+r.Acknowledged)
	}
	if r.Discarded > 0 {
		text += fmt.Sprintf("; it has no dead letter exchange, so %s dropped", countWasWere(r.Discarded))
	}
	return text
}

// reportExpiryFor is for how long after its last use an empty queue is still reported for letting messages expire.
const reportExpiryFor = time.Hour

// DescribeExpiry describes a queue whose messages expire without being dead-lettered, and from which no client has ever consumed. The caller puts
// the queue's name before the text. It returns "" for other queues, and for those where expiry is expected: an MQTT device may sleep, and a
// queue of dead letters uses its time to live to clear them away.
func DescribeExpiry(q *state.Queue, f info.Figures, now time.Time) string {
	consumed := f.Consumers > 0 || f.MessageStats.Count(info.Acked, info.DeliveredNoAck, info.GetNoAck) > 0
	destroys := f.Discarded.Expired > 0 && f.Discarded.DeadLettered == 0
	inUse := f.Messages > 0 || now.Sub(f.MessageStats.Since.Time()) < reportExpiryFor
	if consumed || !destroys || !inUse || discardsByDesign(q, f) {
		return ""
	}
	return fmt.Sprintf("has no consumer and no dead letter exchange: %s expired, and none was consumed", counted(f.Discarded.Expired, "message"))
}

// DescribePushedOut describes a queue whose length limit destroys at least nine messages in ten at present. The caller puts the queue's
// name before the text. It returns "" for other queues, and for those whose limit is meant to clear old messages away.
func DescribePushedOut(q *state.Queue, f info.Figures) string {
	destroys := f.Overflow != nil && !f.Overflow.Refuses && !f.Overflow.Lettered
	if !destroys || f.FailureRates == nil || f.FailureRates.Dropped == 0 || discardsByDesign(q, f) {
		return ""
	}
	if delivered := f.MessageStats.Rate(info.Delivered, info.DeliveredNoAck, info.GetOK, info.GetNoAck); f.FailureRates.Dropped < 9*delivered {
		return ""
	}
	consumers := "no consumer"
	if f.Consumers > 0 {
		consumers = "too few consumers"
	}
	return fmt.Sprintf("is full and has %s: its length limit has dropped %s", consumers, counted(f.Discarded.OverLength, "message"))
}

// discardsByDesign reports whether a queue is meant to keep dead letters for a while, or is one of the broker's own queues.
func discardsByDesign(q *state.Queue, f info.Figures) bool {
	parks := f.ConsumerProgress != nil && f.ConsumerProgress.IsParkingQueue()
	return parks || state.IsHoldingQueue(q.Name) || state.IsSessionQueue(q.Name) || state.IsBuffer(q.Name)
}

// DescribeDroppedLetters says why a queue's dead letters are dropped. The caller puts a subject such as "its dead letters" before the text.
func DescribeDroppedLetters(d *info.DroppedLetters, now time.Time) string {
	dropped := fmt.Sprintf(", and %s dropped %s", countWasWere(d.Messages), since(d.Run, now))
	switch {
	case d.Cause == info.LetterRefused:
		return "are refused" + dropped + ": the queue that they go to is full, or cannot store them"
	case d.Cause == info.LetterCycle:
		return "go round in a cycle" + dropped + ": they return to a queue in which they have died, without a rejection in between"
	case d.Cause == info.LetterMalformed:
		return "have headers that cannot be rewritten" + dropped
	case d.Cause == info.LetterNoExchange:
		return fmt.Sprintf("have no route%s: the exchange '%s' does not exist", dropped, d.Exchange)
	case d.Exchange == "":
		return fmt.Sprintf("have no route%s: there is no queue '%s'", dropped, d.Key)
	}
	return fmt.Sprintf("have no route%s: the exchange '%s' routes the key '%s' to no queue", dropped, d.Exchange, d.Key)
}

// describeOverflow says what a full queue does with further messages, and how often it has done so.
func describeOverflow(o info.Overflow, d info.Discards) string {
	deed, count := "drops its oldest messages", d.OverLength
	switch {
	case o.Refuses && o.Lettered:
		deed = "refuses and dead-letters new messages"
	case o.Refuses:
		deed, count = "refuses new messages", d.Refused
	case o.Lettered:
		deed += " into its dead letter exchange"
	}
	return fmt.Sprintf("The queue is full, and %s (%d so far).", deed, count)
}

func countWasWere(n int64) string {
	if n == 1 {
		return "1 was"
	}
	return fmt.Sprintf("%d were", n)
}

// since says when a series of failures began and, unless it is still going on, when the last failure was.
func since(r info.Run, now time.Time) string {
	ago, layout := time.Duration(r.First)*time.Millisecond, "15:04 MST"
	if ago > 12*time.Hour {
		layout = "2006-01-02 " + layout
	}
	text := "since " + now.Add(-ago).UTC().Format(layout)
	if r.Last >= leastGraceMillis {
		text += " (the last " + span(r.Last) + " ago)"
	}
	return text
}

// inDoubt reports whether a quarantined set has messages that q may have confirmed and now lacks. Such messages are "in doubt". If the set
// is Owed, its node returns them to the queue automatically; otherwise an operator has to salvage them.
func inDoubt(q *state.Queue, set admin.QuarantineSet) bool {
	return set.Reason != mirror.WhyUnconfirmed && set.ID == q.ID && set.VHost == q.Vhost && set.Queue == q.Name
}

// DescribePendingGiveBack says which nodes give the messages in doubt back to a queue without an operator, and what they wait for. It
// returns "" if no report has such messages.
func DescribePendingGiveBack(q *state.Queue, reports map[string]admin.NodeReport) string {
	var nodes []string
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		if slices.ContainsFunc(reports[node].Quarantine, func(set admin.QuarantineSet) bool { return set.Owed && inDoubt(q, set) }) {
			nodes = append(nodes, node)
		}
	}
	if len(nodes) == 0 {
		return ""
	}
	return "they return from " + JoinNames(nodes) + " by themselves as soon as the queue runs and has room, and no alarm is on"
}

// QuarantineKeepers returns the nodes that may give messages in doubt back to a queue without an operator: those that report such messages,
// and those whose quarantine is unknown.
func QuarantineKeepers(q *state.Queue, nodes []*state.Node, reports map[string]admin.NodeReport) (keepers []string) {
	owed := func(set admin.QuarantineSet) bool { return set.Owed && inDoubt(q, set) }
	for _, n := range nodes {
		if r := reports[n.Name]; !n.Witness && (!r.HasResult(admin.ReportQuarantine) || slices.ContainsFunc(r.Quarantine, owed)) {
			keepers = append(keepers, n.Name)
		}
	}
	return keepers
}

// SalvageCommand returns the command line that republishes a queue's messages in doubt if they do not return by themselves, or "" if no
// report has such messages. Several copies may have quarantined the same messages, so it picks the largest set.
func SalvageCommand(q *state.Queue, reports map[string]admin.NodeReport) (command string) {
	most := 0
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		for _, set := range reports[node].Quarantine {
			if !set.Owed && inDoubt(q, set) && set.Messages > most {
				most, command = set.Messages, "rabbitmqctl -n "+Quote(node)+" salvage "+Quote(set.Name)
			}
		}
	}
	return command
}

// quarantineReason describes the quarantined messages that the queue may lack, and how they come back.
func quarantineReason(r admin.RingInfo) Reason {
	text := fmt.Sprintf("A copy has returned with %s that the queue lacks, possibly confirmed", counted(r.LateMessages, "message"))
	if r.SalvageCommand == "" && r.PendingGiveBack != "" {
		return Reason{Kind: Warn, Text: text + "; " + r.PendingGiveBack + "."}
	}
	text += "."
	if r.SalvageCommand == "" {
		return Reason{Kind: Warn, Text: text + " 'rabbitmqctl salvage' on its node lists what is still in quarantine."}
	}
	return Reason{Kind: Warn, Text: text + " This publishes what is in quarantine again: " + r.SalvageCommand}
}
