package broker

import (
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// judgedLinks implements detector.Links.
type judgedLinks struct{ n *Node }

// Judged implements detector.Links.
func (l judgedLinks) Judged() (on bool) {
	l.n.meta.View(func(s *state.State) { on = s.FeatureEnabled(state.FeatureRelease5) })
	return on
}

// Quality implements detector.Links.
func (l judgedLinks) Quality(node string) (sound, lossy bool) { return l.n.links.Quality(node) }

// BetterWithout implements detector.Links. No unsynchronised mirror is promoted for a node that still answers. One that a
// queue needs returns at once, so it is taken out only to free the masters that it has.
func (l judgedLinks) BetterWithout(nodes []string) bool {
	c := forecast.Cluster{Voters: l.n.meta.Voters()}
	l.n.meta.View(func(s *state.State) {
		c.Nodes, c.Features, c.Queues = s.Nodes(), s.Features(), s.Queues()
	})
	frees := false
	var after []*state.Queue
	for _, f := range forecast.Of(c, forecast.Fail(nodes...)).Queues {
		if f.Moves() && f.Loses {
			return false
		}
		frees = frees || f.Moves()
		if !f.Deleted() {
			after = append(after, f.After)
		}
	}
	return frees || !needs(c.Nodes, after, nodes...)
}
