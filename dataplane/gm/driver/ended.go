package driver

import "slices"

// endedKept is how many groups are remembered after their end, which is the deletion of their queue. Frames that were still under way would
// otherwise be buffered as if their group were yet to be hosted (aside.go). They come within moments, so a short list is enough.
const endedKept = 512

// endedGroups are the groups that have ended most recently.
type endedGroups struct {
	groups []uint64
	oldest int
}

func (e *endedGroups) has(group uint64) bool { return slices.Contains(e.groups, group) }

// add remembers a group, in place of the oldest one if endedKept are remembered already.
func (e *endedGroups) add(group uint64) {
	if len(e.groups) < endedKept {
		e.groups = append(e.groups, group)
		return
	}
	e.groups[e.oldest] = group
	e.oldest = (e.oldest + 1) % endedKept
}

// Forget tells the host that a group has ended for good, after its member has left. The host keeps no state for a later member, and drops
// the group's frames that still arrive.
func (h *Host) Forget(group uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.left, group)
	h.aside.take(group)
	h.ended.add(group)
}
