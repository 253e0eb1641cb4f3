package mastership

import (
	"maps"
	"slices"

	"warren/metadata/state"
)

// Capacity holds the measurements by which a master decides whether a mirror that was left out for slowing its queue may return. Rates are
// in bytes a second.
type Capacity struct {
	// MirrorRates are the rates of the links of the mirror's node, and MasterRates those of the master's node. Both are keyed by the node at the other
	// end.
	MirrorRates, MasterRates map[string]float64
	// Load is the rate at which the master's node has sent recently.
	Load float64
}

// IsSufficient reports whether each of the mirror's links to the members of the view is fast enough. A link is fast enough if it
// carries twice the load, or is not slowFactor times slower than the master's own link to that member. The link to the master is
// compared with the master's best link.
func (c Capacity) IsSufficient(q *state.Queue) bool {
	best := slices.Max(append(slices.Collect(maps.Values(c.MasterRates)), 0))
	return !slices.ContainsFunc(q.Members, func(m state.Member) bool {
		usual := c.MasterRates[m.Node] // if the master's own link to a member is slow too, the mirror is not to blame
		if m.Node == q.Master {
			usual = best
		}
		return m.State == state.MemberUp && c.MirrorRates[m.Node] < min(2*c.Load, usual/slowFactor)
	})
}
