//go:build replay

package simulation

import "testing"

// A limit that no history reaches is not tested at all. These histories make half of the limits small, since a small limit often
// keeps a queue from reaching the next one. `make simulate-limits` plays them, with the runtime in which a seed decides everything.
func TestHistoriesReachEveryLimit(t *testing.T) {
	sum := playSeeds(t, plot{kind: queuesKind, faults: 6, limits: len(smallLimits) / 2}, 16)
	if unreached := sum.unreached(); len(unreached) > 0 {
		t.Errorf("no history has reached the limits %v", unreached)
	}
}
