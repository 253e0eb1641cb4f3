package harm

import (
	"slices"

	"warren/dataplane/broker/declare"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// compareGroups notes that a policy's groups do not apply to a queue, or may make it wait for a node. compareDeclarations covers an alteration.
func (c *comparison) compareGroups(q *queueChange) {
	if reason := whyUngrouped(q.after); reason != "" && whyUngrouped(q.before) == "" && q.cause != causeAlteration {
		c.note(q.after, "group-by has no effect: "+reason)
	}
	mayWait := func(record *state.Queue, s declare.Settings) bool {
		return s.Groups.Ordered && waitsForSyncQueue(record)
	}
	if mayWait(q.after, q.has) && !mayWait(q.before, q.had) {
		c.note(q.after, `if an unsynchronised mirror takes over, ordered groups deliver nothing until the backlog has returned; `+
			`add "ha-sync-mode":"automatic"`)
	}
}

// whyUngrouped returns why a queue has no groups although its policy asks for them, or "".
func whyUngrouped(q *state.Queue) string {
	if _, asks := q.Effective.Raw(policy.GroupBy); !asks {
		return ""
	}
	notes := declare.SettingsWithoutEffect(q)
	if i := slices.IndexFunc(notes, func(n declare.Note) bool { return n.Argument == policy.GroupBy }); i >= 0 {
		return notes[i].Reason
	}
	return ""
}
