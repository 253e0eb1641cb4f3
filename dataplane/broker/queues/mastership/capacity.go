package mastership

import (
	"maps"
	"slices"

	"warren/metadata/state"
)

// Capacity holds the measurements by which a master decides whether a mirror that has held up a queue may return. Rates are in
// bytes a second.
type Capacity struct {
	// Theirs are the rates of the links of the mirror's node, and Own those of the master's, by the node at the other end.
	Theirs, Own map[string]float64
	// Load is what the master's node has sent of late.
	Load float64
}

// Suffices reports whether each of the mirror's links to the members of the view is fast enough. A link is fast enough if it
// carries twice the load, or is not slowFactor times slower than the master's own link to that member. The link to the master is
// compared with the master's best link.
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
