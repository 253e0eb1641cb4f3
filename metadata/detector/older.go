package detector

import (
	"slices"
	"time"
)

// Flags say what the nodes tell each other in their heartbeats.
type Flags struct {
	Links   bool // state.FeatureRelease5
	Reports bool // state.FeatureRelease6
}

// SetFlags takes the feature flags of the cluster.
func (d *Detector) SetFlags(f Flags) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.core.flags = f
}

// detourIntervals is for how much longer than others a node may be silent whose link to the leader may still get a detour.
const detourIntervals = 3

// lacksContactWithoutReport is lacksContact for a voter whose heartbeats have no report, as before state.FeatureRelease6. The voter confirms the
// silence if it calls its link to the node unsound. The leader also takes it as confirmed once the node must have paused, since a node pauses when
// it does not reach a leader that its peers reach.
func (c *core) lacksContactWithoutReport(now time.Duration, g group, voter, node string) bool {
	hasPaused := !c.flags.Links || c.quiet(now, c.peers[node]) >= c.t.Unreachable+detourIntervals*c.t.Interval
	return slices.Contains(c.peers[voter].last.Unsound, node) || (g.leads && hasPaused)
}
