package analysis

import (
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/queue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// settingsOf returns a queue's effective settings.
//
// This file judges whether a change of policy would drop or endanger a queue's existing messages. A queue that does not answer is assumed
// to have any number of messages, and unacknowledged messages may be requeued.

func settingsOf(q *state.Queue) declare.Settings {
	args, _ := declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
	return declare.SettingsOf(q, args)
}

// holdsNothing reports whether a queue is known to be empty. That includes waiting dead letters, which a classic queue does not count among
// its messages.
func holdsNothing(f info.Figures) bool { return f.Known && f.Messages+f.MessagesDLX == 0 }

// harmOf says how the change from was to q would drop or endanger messages; "" if it would not.
func harmOf(s *state.State, was, q *state.Queue, f info.Figures) string {
	if harm := dropsOf(was, q, f); harm != "" || holdsNothing(f) && f.Consumers == 0 {
		return harm
	}
	letters := settingsOf(was).DeadLetters
	switch now := settingsOf(q).DeadLetters; {
	case letters.On && (!now.On || letters.Exchange != now.Exchange || letters.Key != now.Key || letters.Keep &&
		!now.Keep):
		return "it would change the dead-lettering"
	case q.Type.ByMajority() && q.WantedMembers(s) < was.WantedMembers(s):
		return "it would remove members"
	case !q.Type.ByMajority() && was.Mirrored() && !asSafe(was.Effective.HA(), q.Effective.HA(), len(s.Nodes())):
		return "it would weaken the mirroring"
	}
	return ""
}

// asSafe reports whether the mirroring policy now is known to keep messages as safe as before did, in a cluster of the given number of
// nodes.
func asSafe(before, now policy.HA, nodes int) bool {
	copies := map[string]int{"all": nodes, "exactly": min(before.Count, nodes),
		"nodes": min(len(before.Nodes), nodes)}[before.Mode]
	leftOut := func(node string) bool { return !slices.Contains(now.Nodes, node) }
	asMany := now.Mode == "exactly" && now.Count >= copies
	sameNodes := now.Mode == "nodes" && before.Mode == "nodes" && !slices.ContainsFunc(before.Nodes, leftOut)
	keepsCopies := now.Mode == "all" || asMany || sameNodes
	keeps := func(was, is, safe string) bool { return was != safe || is == safe }
	return keepsCopies && now.MinInSync >= before.MinInSync && keeps(before.SyncMode, now.SyncMode, "automatic") &&
		keeps(before.PromoteOnFailure, now.PromoteOnFailure, "when-synced") &&
		keeps(before.PromoteOnShutdown, now.PromoteOnShutdown, "when-synced")
}

// dropsOf says by which rule a queue would drop messages with the settings of q that it keeps with those of was. It returns "" if there is
// none.
func dropsOf(was, q *state.Queue, f info.Figures) string {
	before, after := settingsOf(was), settingsOf(q)
	drops := after.Overflow == queue.DropHead
	exceeds := func(was, now queue.Limit, amount uint64) bool {
		return tighter(was, now) && (!f.Known || amount > uint64(now.Value))
	}
	switch {
	case holdsNothing(f):
	case drops && exceeds(before.MaxLength, after.MaxLength, f.Messages):
		return "its max-length would drop messages"
	case drops && exceeds(before.MaxBytes, after.MaxBytes, f.MessageBytes),
		exceeds(before.Retention.MaxBytes, after.Retention.MaxBytes, f.MessageBytes+queue.RetainedOverhead*f.Messages):
		return "its max-length-bytes would drop messages"
	case drops && before.Overflow != queue.DropHead && (after.MaxLength.Set || after.MaxBytes.Set) &&
		(before.MaxLength.Set || before.MaxBytes.Set):
		return "its overflow, drop-head, would drop messages"
	case !f.Known && (tighter(before.MaxLength, after.MaxLength) || tighter(before.MaxBytes, after.MaxBytes)):
		return "its length limit may refuse dead letters"
	case (q.DeclaredType() == state.Quorum || after.Retry.Attempts != nil) &&
		tighter(before.DeliveryLimit, after.DeliveryLimit):
		return "its delivery-limit may drop messages"
	case !f.Known && tighter(before.TTL, after.TTL): // a new TTL applies only to later messages, such as restored ones
		return "its message-ttl may drop messages"
	case tighter(before.Retention.MaxAge, after.Retention.MaxAge):
		return "its max-age may drop messages"
	case tighter(before.Expires, after.Expires):
		return "its expires would delete the messages"
	}
	return ""
}

// tighter reports whether the limit now is new, or lower than was.
func tighter(was, now queue.Limit) bool { return now.Set && (!was.Set || now.Value < was.Value) }
