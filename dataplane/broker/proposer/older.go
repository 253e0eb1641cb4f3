package proposer

import (
	"slices"

	"warren/metadata/state"
)

// warnOfOlderNodes is for an upgrade: nodes of the last release confirm a change without ending what their clients do.
func (p *Proposer) warnOfOlderNodes() {
	var upgraded bool
	p.View(func(s *state.State) { upgraded = s.FeatureEnabled(state.FeatureRelease3) })
	if !upgraded && slices.ContainsFunc(p.others(), func(n *state.Node) bool { return n.Status.Up() }) {
		p.cfg.Log.Warn("a right was taken away during an upgrade; consumers and traces on nodes of the older version " +
			"keep it until their connections end")
	}
}
