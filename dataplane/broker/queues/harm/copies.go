package harm

import (
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/info"
	"warren/metadata/placement"
	"warren/metadata/state"
)

// compareCopies finds a queue that loses copies, or a rule that protects its messages.
func (c *comparison) compareCopies(q *queueChange) {
	e := info.Effect{Kind: info.EffectCopies, Cause: q.cause, Verb: "weaken", Remedy: repeatKeys("queue", q.displaced)}
	losses, rules := c.lostCopies(q.before, q.after), weakenedRules(q.before, q.after)
	switch {
	case q.cause != causeAlteration:
		losses = append(losses, rules...)
	case len(losses) > 0:
		e.Remedy = fmt.Sprintf("set a policy with ha-mode for it first, or give it the argument %s=%d", state.ArgCopies, q.before.CopiesWanted(c.nodes))
	case len(rules) > 0: // the operator has asked for the other type
		c.note(q.after, fmt.Sprintf("its rules for synchronisation and promotion become those of a %s queue with its policy, which are less strict",
			q.after.Type))
	}
	if len(losses) == 0 {
		e.Remedy = ""
	}
	if q.after.Durable && q.after.ConfirmsConsumed() && !q.before.ConfirmsConsumed() {
		losses = append(losses, "a consumed message is confirmed before the disks have it, so a worker that publishes on another "+
			"channel must await its own confirms before it acknowledges")
	}
	if len(losses) > 0 {
		e.Detail = ": " + strings.Join(losses, ", ")
		c.addForQueue(e, q.after, 0)
	} else if q.displaced != "" && q.before.Mirrored() && !q.after.Mirrored() { // the cluster has one node so far
		c.addForQueue(info.Effect{
			Kind: info.EffectNote, Cause: q.cause, Verb: "end", Lead: "the mirroring of", Remedy: repeatKeys("queue", q.displaced),
		}, q.after, 0)
	}
}

// lostCopies describes how a queue gets fewer copies.
func (c *comparison) lostCopies(was, now *state.Queue) []string {
	had, has := was.CopiesWanted(c.nodes), now.CopiesWanted(c.nodes)
	if has >= had {
		return nil
	}
	mode, _, listed := now.Effective.Placement()
	usable := func(n *state.Node) bool { return !n.Witness && slices.Contains(listed, n.Name) }
	if mode == placement.ModeNodes && !slices.ContainsFunc(c.nodes, usable) { // placement then neither adds nor drops a copy
		return []string{"ha-params names no node of this cluster, so the copies stay where they are, but a lost one is not replaced"}
	}
	return []string{fmt.Sprintf("the copies go from %d to %d", had, has)}
}

// weakenedRules describes the rules for confirms, synchronisation and promotion that a mirrored queue loses.
func weakenedRules(was, now *state.Queue) (losses []string) {
	if now.Type.ByMajority() || !was.Mirrored() {
		return nil
	}
	had, has := was.Effective.HA(), now.Effective.HA()
	if has.MinInSync < had.MinInSync {
		losses = append(losses, fmt.Sprintf("ha-min-in-sync goes from %d to %d", had.MinInSync, has.MinInSync))
	}
	for _, k := range []struct{ key, safe, had, has string }{
		{"ha-sync-mode", "automatic", had.SyncMode, has.SyncMode},
		{"ha-promote-on-failure", "when-synced", had.PromoteOnFailure, has.PromoteOnFailure},
		{"ha-promote-on-shutdown", "when-synced", had.PromoteOnShutdown, has.PromoteOnShutdown},
	} {
		if now.Mirrored() && k.had == k.safe && k.has != k.safe {
			losses = append(losses, fmt.Sprintf("%s goes from %s to %s", k.key, k.had, k.has))
		}
	}
	return losses
}

// findSingleCopies finds the messages of a policy's queue that keep a single copy, because new mirrors get only new messages.
func (c *comparison) findSingleCopies(cause string, q *state.Queue) {
	if !waitsForSyncQueue(q) {
		return
	}
	e := info.Effect{
		Kind: info.EffectUnsynchronised, Cause: cause, Verb: "leave", Lead: "of", Detail: " with only one copy",
		Remedy: `under ha-sync-mode manual, a new mirror gets only new messages, so synchronise each queue, or add "ha-sync-mode":"automatic"`,
	}
	switch f := c.figuresOf(q); {
	case !f.Known:
		c.addForQueue(c.explainCount(e, q, f), q, info.UnknownMessages)
	case f.Messages > 0:
		c.addForQueue(e, q, int64(f.Messages))
	}
}

// waitsForSyncQueue reports whether the backlog of a mirrored queue gets no second copy until an operator runs sync_queue.
func waitsForSyncQueue(q *state.Queue) bool {
	ha := q.Effective.HA()
	if ha.Mode == "" || ha.SyncMode == "automatic" || q.Type.ByMajority() || q.Exclusive {
		return false
	}
	hasMirror := false
	for _, m := range q.Members {
		if m.Node == q.Master {
			continue
		}
		if m.Synchronised || q.SyncsAutomatically(m) { // SyncsAutomatically: the master copies the backlog without a request
			return false
		}
		hasMirror = hasMirror || q.WaitsForSyncQueue(m)
	}
	if q.Status == state.QueueDown { // the queue may get its mirrors only when it returns
		return len(q.LastSynchronised) < 2
	}
	return hasMirror
}
