package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// This file has the checks for dead letters and delayed messages that do not reach their target queues. Both kinds wait in their source
// queue while they are being forwarded. Figures.StalledLetters counts the waiting messages whose targets have accepted none for a second.

// KeptLetters counts the dead letters that their source queue keeps until the target queues have confirmed them (at-least-once).
// MessagesDLX counts all waiting dead letters, but only the kept ones are also part of Messages, beside the ready, delayed and
// unacknowledged messages.
func KeptLetters(f info.Figures) uint64 {
	return min(f.MessagesDLX, f.Messages-min(f.Messages, f.MessagesReady+f.MessagesDelayed+f.MessagesUnacknowledged))
}

// checkDeadLetters finds the queues that cannot forward their dead letters: the queue reports them as stalled, or it had dead letters waiting at
// two measurements and forwarded none in between.
func (e *examination) checkDeadLetters() {
	var stuck subjects
	for _, q := range e.Outlook.Queues {
		if q.IsTable() { // checkStuckMQTT reports MQTT's tables
			continue
		}
		before, now := e.EarlierFigures[q.ID], e.Figures[q.ID]
		// HoldingExchange is true for the internal queue of an exchange, which checkDelayedMessages reports.
		if _, delayed := q.HoldingExchange(); !delayed && now.StalledLetters > 0 { // even if other targets accept their dead letters
			stuck.add(q.Vhost, q.Name, fmt.Sprintf("%d dead letters", now.StalledLetters))
			continue
		}
		if KeptLetters(before) == 0 || now.Discarded.DeadLettered < before.Discarded.DeadLettered { // a lower count means a new master
			continue
		}
		// died counts the messages that were dead-lettered between the two measurements. If the kept letters have grown by that many, none
		// was forwarded.
		if died := now.Discarded.DeadLettered - before.Discarded.DeadLettered; KeptLetters(now) >= KeptLetters(before)+died {
			stuck.add(q.Vhost, q.Name, fmt.Sprintf("%d dead letters", KeptLetters(now)))
		}
	}
	e.addAbout(stuck, "queue cannot pass its dead letters on", "queues cannot pass their dead letters on", admin.Finding{
		Kind: "dead_letters_stuck", Severity: admin.SeverityWarning,
		Cause: "They wait for a target that is missing, full or down, or that would close a cycle. With at-least-once dead-lettering they count towards " +
			"the length limit at which publishes are refused.",
		Remedy: "Declare the dead letter exchange and bind a queue to it, or make room in that queue or bring it back.",
	}, e.whyCommand)
}

// checkDeadLetterCycles reports the groups of queues that dead-letter into each other. That is only a note, because Warren drops a dead letter that
// would repeat a message in such a queue.
func (e *examination) checkDeadLetterCycles() {
	var cycles subjects
	for _, vhost := range slices.Sorted(maps.Keys(e.LetterCycles)) {
		for _, queues := range e.LetterCycles[vhost] {
			others := queues[1:]
			detail := "with " + strings.Join(others[:min(len(others), namedInCycle)], ", ")
			if len(others) > namedInCycle {
				detail += fmt.Sprintf(" and %d more", len(others)-namedInCycle)
			}
			cycles.add(vhost, queues[0], detail)
		}
	}
	e.addAbout(cycles, "group of queues dead-letters into itself", "groups of queues dead-letter into themselves", admin.Finding{
		Kind: "dead_letters_multiply", Severity: admin.SeverityNote,
		Cause: "These queues get each other's dead letters, and pass them on when they expire or overflow. " +
			"Warren drops the letters that would only repeat a message there, but other queues behind the exchange get a letter from each of them.",
		Remedy: "Unbind the queues from their dead letter exchange, or give them one that leads only to queues without a dead letter exchange.",
	}, func(s admin.Subject) string { return e.ctl("list_bindings", "-p", s.VHost) })
}

// namedInCycle is how many further queues of a cycle a finding names.
const namedInCycle = 5

// checkDelayedMessages finds the x-delayed-message exchanges with messages whose delay has passed, but which a target queue does not accept.
func (e *examination) checkDelayedMessages() {
	var stuck subjects
	for _, q := range e.Outlook.Queues {
		if exchange, delayed := q.HoldingExchange(); delayed && e.Figures[q.ID].StalledLetters > 0 {
			stuck.add(q.Vhost, exchange, fmt.Sprintf("%d overdue messages", e.Figures[q.ID].StalledLetters))
		}
	}
	e.addAbout(stuck, "exchange cannot pass its delayed messages on", "exchanges cannot pass their delayed messages on", admin.Finding{
		Kind: "delayed_messages_stuck", Severity: admin.SeverityWarning,
		Cause:  "They are due, and a queue that they go to is full, is down, or confirms nothing. They wait for as long as that queue is bound.",
		Remedy: "Make room in that queue, or bring it back. The bindings of the exchange name it.",
	}, func(s admin.Subject) string { return e.ctl("list_bindings", "-p", s.VHost) })
}
