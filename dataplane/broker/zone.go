package broker

import (
	"context"
	"errors"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// zoneRetryPause is how long a node waits before it tries again to record its zone.
const zoneRetryPause = 5 * time.Second

// recordZone records this node's configured availability zone in the metadata, unless it is there already.
func (inc *incarnation) recordZone(ctx context.Context) error {
	n, recorded := inc.node, ""
	n.meta.View(func(s *state.State) {
		if self, ok := s.Node(inc.self.Name); ok {
			recorded = self.Zone
		}
	})
	if recorded == n.cfg.Replication.Zone {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.links.Timeout(zoneRetryPause))
	defer cancel()
	r, err := n.meta.Propose(ctx, &state.SetZone{Node: inc.self.Name, Zone: n.cfg.Replication.Zone})
	return errors.Join(err, r.Refusal())
}

// startPlacement records this node's zone, and retries in the background if that fails. It also starts the automatic rebalancing of queues
// if the configuration asks for it.
func (inc *incarnation) startPlacement(ctx context.Context) {
	n := inc.node
	if n.cfg.Replication.AutoRebalance {
		// Rebalancing would bring back the masters that have left a node with lossy links.
		inCharge := func() bool { return n.meta.IsLeader() && len(n.detector.RecentlyLossyNodes()) == 0 }
		inc.tasks.Go(func() { n.Masters.KeepBalanced(inc.ctx, inCharge) })
	}
	err := inc.recordZone(ctx)
	if err == nil {
		return
	}
	inc.log.Warn("node_tags.zone has no effect yet", "reason", err)
	inc.tasks.Go(func() {
		for err != nil && retry.Sleep(inc.ctx, zoneRetryPause) {
			err = inc.recordZone(inc.ctx)
		}
	})
}
