package harm

import (
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/contents"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/queue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// holdsNothing reports whether a queue is known to be empty. That includes waiting dead letters, which a classic queue does not count among
// its messages, and messages that may still return.
func holdsNothing(q *state.Queue, f info.Figures) bool {
	return f.Known && f.Messages+f.MessagesDLX == 0 && !contents.OfQueue(q, nil, f).MayGrow()
}

// returningToHead returns the messages that may return to their old positions, where a length limit drops them first. The queue does not
// know their sizes. Messages from quarantine do not count, because they wait for room.
func returningToHead(q *state.Queue, f info.Figures) loss.Amount {
	s := contents.SourcesOf(q, nil)
	switch c := contents.Of(contents.Sources{Holders: s.Holders, Unsearched: s.Unsearched}, contents.AccountOf(f)); {
	case !f.Known || !c.MayGrow(): // the callers treat unknown figures by themselves
		return loss.Amount{}
	case c.Unknown:
		return loss.Amount{Messages: loss.Unbounded, Bytes: loss.Unbounded}
	default:
		return loss.Amount{Messages: int64(c.Missing), Bytes: loss.Unbounded}
	}
}

// PolicyEffects says how a change of policy, which turns the record was into q, would drop or endanger messages. It returns the empty string
// if the change is harmless. f are the figures of the queue's master.
func PolicyEffects(s *state.State, was, q *state.Queue, f info.Figures) string {
	if harm := DroppingSetting(was, q, f); harm != "" || (holdsNothing(was, f) && f.Consumers == 0) {
		return harm
	}
	letters := declare.SettingsFromRecord(was).DeadLetters
	switch now := declare.SettingsFromRecord(q).DeadLetters; {
	case changesDeadLetters(letters, now):
		return "it would change the dead-lettering"
	case q.Type.ByMajority() && q.WantedMembers(s) < was.WantedMembers(s):
		return "it would remove members"
	case !q.Type.ByMajority() && was.Mirrored() && !asSafe(was.Effective.HA(), q.Effective.HA(), len(s.Nodes())):
		return "it would weaken the mirroring"
	case q.ConfirmsConsumed() && !was.ConfirmsConsumed():
		return "it would weaken the confirms"
	}
	return ""
}

// asSafe reports whether the mirroring policy now is known to keep messages as safe as the policy before, in a cluster of the given number
// of nodes. The new policy must mirror to all nodes, to at least as many nodes, or to all the nodes that were named before. Its rules must
// not be weaker either.
func asSafe(before, now policy.HA, nodes int) bool {
	copies := map[string]int{"all": nodes, "exactly": min(before.Count, nodes),
		"nodes": min(len(before.Nodes), nodes)}[before.Mode]
	leftOut := func(node string) bool { return !slices.Contains(now.Nodes, node) }
	asMany := now.Mode == "exactly" && now.Count >= copies
	sameNodes := now.Mode == "nodes" && before.Mode == "nodes" && !slices.ContainsFunc(before.Nodes, leftOut)
	return (now.Mode == "all" || asMany || sameNodes) && keepsRules(before, now)
}

// keepsRules reports whether the rules for confirms, synchronisation and promotion are now at least as strict as before.
func keepsRules(before, now policy.HA) bool {
	keeps := func(was, is, safe string) bool { return was != safe || is == safe }
	return now.MinInSync >= before.MinInSync && keeps(before.SyncMode, now.SyncMode, "automatic") &&
		keeps(before.PromoteOnFailure, now.PromoteOnFailure, "when-synced") &&
		keeps(before.PromoteOnShutdown, now.PromoteOnShutdown, "when-synced")
}

// DroppingSetting names the setting by which the record q would drop messages that the record was keeps, or returns the empty string. A queue whose
// figures are not known may hold any number of messages, and the messages that consumers hold may come back.
func DroppingSetting(was, q *state.Queue, f info.Figures) string {
	before, after := declare.SettingsFromRecord(was), declare.SettingsFromRecord(q)
	drops := after.Overflow == queue.DropHead
	exceeds := func(was, now queue.Limit, amount uint64) bool {
		return tighter(was, now) && (!f.Known || amount > uint64(now.Value))
	}
	returning := returningToHead(was, f)
	f.Messages, f.MessageBytes = f.Messages+uint64(returning.Messages), f.MessageBytes+uint64(returning.Bytes)
	switch {
	case holdsNothing(was, f):
	case drops && exceeds(before.MaxLength, after.MaxLength, f.Messages):
		return "its max-length would drop messages"
	case drops && exceeds(before.MaxBytes, after.MaxBytes, f.MessageBytes),
		exceeds(before.Retention.MaxBytes, after.Retention.MaxBytes, f.MessageBytes+queue.RetainedOverhead*f.Messages): // the retention of a stream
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

// changesDeadLetters reports whether dead letters lose the route or the guarantee (Keep) that they had.
func changesDeadLetters(was, now declare.DeadLetters) bool {
	return was.On && (!now.On || was.Exchange != now.Exchange || was.Key != now.Key || (was.Keep && !now.Keep))
}
