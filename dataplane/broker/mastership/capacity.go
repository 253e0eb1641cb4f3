package mastership

import (
	"maps"
	"slices"

	"warren/metadata/state"
)

// Capacity is what was measured before a mirror returns that has held up a queue. Rates are in bytes a second.
type Capacity struct {
	// Theirs are the rates of the links of the mirror's node, and Own those of the master's, by the node at the other end.
	Theirs, Own map[string]float64
	// Load is what the master's node has sent of late.
	Load float64
}

// Suffices says whether the mirror's links to the members of the view carry the load, or are about as good as the others.
func (c Capacity) Suffices(q *state.Queue) bool {
	best := slices.Max(append(slices.Collect(maps.Values(c.Own)), 0))
	return !slices.ContainsFunc(q.Members, func(m state.Member) bool {
		usual := c.Own[m.Node] // a member that the master reaches badly says nothing against the mirror
		if m.Node == q.Master {
			usual = best
		}
		return m.State == state.MemberUp && c.Theirs[m.Node] < min(2*c.Load, usual/slowFactor)
	})
}
