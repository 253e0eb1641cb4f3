package why

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// longestKeyText is how many characters of a key a sentence shows.
const longestKeyText = 60

// groupReasons explains which keys of a queue with groups are the longest, and why keys wait.
func groupReasons(queue admin.ObjectName, r admin.RingInfo) (all []Reason) {
	say := func(kind, format string, args ...any) {
		all = append(all, Reason{Kind: kind, Text: fmt.Sprintf(format, args...)})
	}
	g, keys := r.Groups, cmp.Or(r.Keys, &info.KeyReport{})
	if d := keys.Dominant; d != nil {
		say(OK, "In a sample of the backlog, %d of %d messages have %s in the header %s. If the other messages should not wait for those, "+
			`add "group-by":%s and "group-mode":"fair" to the queue's policy.`,
			d.Messages, d.Sampled, quoteKey(&d.Value, ""), quoteKey(&d.Header, ""), strconv.Quote("header:"+d.Header))
	}
	if g == nil {
		return all
	}
	mode := "take turns"
	if g.Ordered {
		mode = "take turns, each with one message at a time"
	}
	say(OK, "Its messages are grouped by %s, and the keys %s. It has %s.%s", r.GroupBy, mode, counted(int64(g.Keys), "key"), longestSentence(keys.Longest))
	if g.Unscanned > 0 {
		say(OK, "The master has yet to read the keys of %s, which get no turns until then.", counted(int64(g.Unscanned), "message"))
	}
	if g.BlockedKeys > 0 {
		say(OK, "%s of %s must wait for an earlier message.%s", counted(int64(g.BlockedMessages), "message"), counted(int64(g.BlockedKeys), "key"),
			blockerSentence(keys.LongestBlocked))
	}
	if g.BehindLate > 0 {
		all = append(all, awaitedBacklogReason(queue, r))
	}
	if g.Keyless > 0 {
		say(Warn, "The key is missing in %s, and all such messages form one group. Check the spelling of %s.", counted(int64(g.Keyless), "message"), r.GroupBy)
	}
	if g.SharedGroups > 0 {
		say(Warn, "The node's memory for keys was used up, so some keys share %s. They keep their order, but wait for each other.",
			counted(int64(g.SharedGroups), "group"))
	}
	if keys.AutoAckConsumers > 0 && g.Ordered {
		say(Warn, "Workers may handle two messages of a key at once, because of %s with automatic acknowledgement.", counted(int64(keys.AutoAckConsumers), "consumer"))
	}
	if unlimited := keys.AutoAckConsumers + keys.UnlimitedConsumers; unlimited > 0 && !g.Ordered {
		say(Warn, "Turns have little effect, because a flood goes at once to %s without a prefetch limit.", counted(int64(unlimited), "consumer"))
	}
	return all
}

// awaitedBacklogReason names the nodes for whose messages an ordered queue waits, and how to give those messages up.
func awaitedBacklogReason(queue admin.ObjectName, r admin.RingInfo) Reason {
	var holders, unsynchronised []string
	for _, m := range r.Members {
		if m.Holder {
			holders = append(holders, m.Node)
		} else if !m.Synchronised {
			unsynchronised = append(unsynchronised, m.Node)
		}
	}
	reason := Reason{Kind: Bad}
	if len(holders) == 0 {
		holders, reason.Cure = unsynchronised, &Remedy{Synchronise, ctl("sync_queue", queue)}
	}
	reason.Text = fmt.Sprintf("The queue holds back %s until older ones have returned from %s, since those may have the same keys. "+
		`If a node is gone for good, remove it with forget_cluster_node. To go on without order meanwhile, set "group-mode":"fair".`,
		counted(int64(r.Groups.BehindLate), "message"), cmp.Or(strings.Join(holders, " and "), "another copy"))
	return reason
}

// longestSentence returns a sentence, with a space before it, that lists the longest groups.
func longestSentence(longest []info.Group) string {
	if len(longest) == 0 {
		return ""
	}
	var parts []string
	for _, g := range longest {
		parts = append(parts, fmt.Sprintf("%s (%d)", nameOfGroup(g), g.Messages))
	}
	return " The longest, by ready messages: " + strings.Join(parts, ", ") + "."
}

// blockerSentence returns a sentence, with a space before it, on the message that blocks a group.
func blockerSentence(g *info.Group) string {
	if g == nil || g.Blocker == nil {
		return ""
	}
	b := g.Blocker
	var state string
	switch b.State {
	case info.BlockerUnacknowledged:
		holder, held := "a client", span(b.HeldFor)
		if name := cmp.Or(b.Connection, b.ConsumerTag); name != "" {
			holder = "consumer " + quoteKey(&name, "")
		}
		if b.HeldAtLeast {
			held = "at least " + held
		}
		state = fmt.Sprintf("%s on %s has held for %s", holder, b.Node, held)
	case info.BlockerDelayed:
		state = "is retried in " + span(b.RetryIn)
	case info.BlockerDeadLetter:
		state = "waits until its dead letter is stored"
	case info.BlockerMoving:
		state = "an operator is moving"
	}
	if b.Attempts > 0 {
		state += ", after " + counted(int64(b.Attempts), "failed attempt")
	}
	return fmt.Sprintf(" The longest is %s, with %d behind a message that %s.", nameOfGroup(*g), g.Messages, state)
}

func nameOfGroup(g info.Group) string {
	switch {
	case g.Key != nil && *g.Key == "":
		return "the group without a key"
	case g.Shared:
		return quoteKey(g.Key, "a hidden key") + " in a shared group"
	}
	return quoteKey(g.Key, "a hidden key")
}

// quoteKey quotes a publisher's text without its control characters, or returns hidden if there is no text.
func quoteKey(text *string, hidden string) string {
	if text == nil {
		return hidden
	}
	quoted := fmt.Sprintf("%.*q", longestKeyText, *text)
	if utf8.RuneCountInString(*text) > longestKeyText {
		quoted += "…"
	}
	return quoted
}
