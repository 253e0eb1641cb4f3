package harm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/dataplane/broker/declare"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// maxNamedExcess is the largest number of queues that one warning of Excess names.
const maxNamedExcess = 5

// Shortens reports whether the record now has a length limit, a retention or an expiry that may remove messages which the record was keeps.
func Shortens(was, now *state.Queue) bool {
	before, after := declare.SettingsFromRecord(was), declare.SettingsFromRecord(now)
	if now.Type == state.Stream {
		return tighter(before.Retention.MaxBytes, after.Retention.MaxBytes) || tighter(before.Retention.MaxAge, after.Retention.MaxAge)
	}
	stricter := tighter(before.MaxLength, after.MaxLength) || tighter(before.MaxBytes, after.MaxBytes)
	beginsToDrop := before.Overflow != queue.DropHead && (after.MaxLength.Set || after.MaxBytes.Set)
	return (after.Overflow == queue.DropHead && (stricter || beginsToDrop)) || expiresSooner(was, now)
}

func expiresSooner(was, now *state.Queue) bool {
	return tighter(declare.SettingsFromRecord(was).Expires, declare.SettingsFromRecord(now).Expires)
}

// Excess warns of the messages that a change of policy pushes out of its queues at once, and gives their numbers. It takes an Alteration
// for each queue that the change Shortens. Unlike for Alteration.Evaluate, the Figures may be unknown.
func Excess(all []*Alteration) (warnings []string) {
	dropped, deadLettered := map[string]int64{}, map[string]int64{}
	var unknown, streams, expiring, incomplete []string
	var backlog, held int64
	for _, a := range all {
		backlog = min(backlog+a.Backlog().Messages, loss.Unbounded)
	}
	for _, a := range all {
		switch {
		case !a.Figures.Known:
			unknown = append(unknown, a.After.Name)
		case a.After.Type == state.Stream && len(a.losses()) > 0:
			streams = append(streams, a.After.Name)
		case expiresSooner(a.Before, a.After) && a.Figures.Consumers == 0 && !holdsNothing(a.Before, a.Figures):
			expiring = append(expiring, a.After.Name)
		}
		risks := a.Overflow.Risks()
		for _, l := range risks {
			dropped[l.Queue.Name] = min(dropped[l.Queue.Name]+l.Messages, backlog) // a prediction may be loss.Unbounded
		}
		if len(risks) > 0 {
			held += int64(a.Figures.MessagesUnacknowledged)
		}
		if len(risks)+len(a.Overflow.Inflows) > 0 && a.backlogReturns() {
			incomplete = append(incomplete, a.After.Name)
		}
		for _, v := range a.Overflow.Inflows {
			if v.From.Name == a.After.Name {
				deadLettered[v.Queue.Name] = min(deadLettered[v.Queue.Name]+v.Messages, backlog)
			}
		}
	}
	if len(dropped) > 0 {
		warnings = append(warnings, "the new length limit drops "+messagesByQueue(dropped, "from")+ifGivenBack(held))
	}
	if len(deadLettered) > 0 {
		warnings = append(warnings, "the new length limit dead-letters "+messagesByQueue(deadLettered, "to"))
	}
	if len(incomplete) > 0 {
		warnings = append(warnings, "that includes the missing messages that may still return to "+firstOf("queue", incomplete))
	}
	if len(streams) > 0 {
		warnings = append(warnings, "the new retention may drop old messages from "+firstOf("stream", streams))
	}
	if len(expiring) > 0 {
		warnings = append(warnings, "the new expiry deletes "+firstOf("queue", expiring)+" with all messages, unless a consumer comes in time")
	}
	if len(unknown) > 0 {
		warnings = append(warnings, "the new limit may drop an unknown number of messages from "+firstOf("queue", unknown)+
			", whose master is down or did not answer")
	}
	return warnings
}

// ifGivenBack words the condition under which the messages that consumers hold count against a length limit.
func ifGivenBack(held int64) string {
	if held == 0 {
		return ""
	}
	return fmt.Sprintf(", if consumers give back the %d that they hold", held)
}

// messagesByQueue words a total of messages and the queues with the largest shares. preposition links the messages to the queues.
func messagesByQueue(messages map[string]int64, preposition string) string {
	names := slices.SortedFunc(maps.Keys(messages), func(a, b string) int {
		return cmp.Or(cmp.Compare(messages[b], messages[a]), cmp.Compare(a, b))
	})
	var total int64
	var shares []string
	for i, name := range names {
		total = min(total+messages[name], loss.Unbounded)
		if i < maxNamedExcess {
			shares = append(shares, fmt.Sprintf("%s %s '%s'", shareOf(messages[name]), preposition, name))
		}
	}
	amount := upTo(total) + " messages"
	if total == 1 {
		amount = "1 message"
	}
	if len(names) == 1 {
		return fmt.Sprintf("%s %s queue '%s'", amount, preposition, names[0])
	}
	if len(names) > maxNamedExcess {
		shares = append(shares, "…")
	}
	return fmt.Sprintf("%s %s %d queues (%s)", amount, preposition, len(names), strings.Join(shares, ", "))
}

// shareOf words one queue's part of a predicted number of messages.
func shareOf(messages int64) string {
	return strings.TrimSuffix(strings.TrimPrefix(upTo(messages), "up to "), " of")
}

// firstOf names the first of some queues, and counts the others.
func firstOf(kind string, names []string) string {
	first := fmt.Sprintf("%s '%s'", kind, slices.Min(names))
	if len(names) == 1 {
		return first
	}
	return fmt.Sprintf("%s and %d more", first, len(names)-1)
}
