package broker

import (
	"cmp"
	"context"
	"fmt"

	"warren/dataplane/broker/cluster/maintenance"
	"warren/dataplane/broker/host/diskwatch"
	"warren/metadata/state"
)

// endMaintenance ends the maintenance of a node that was restarted. It comes before NodeUp, so that the node is never seen up and drained,
// and before operators can drain it anew. A new incarnation within the same process, after a partition or a disk failure, does not count as
// a restart.
func (inc *incarnation) endMaintenance(ctx context.Context) error {
	n := inc.node
	if n.CaughtUp() || n.cfg.Resumed { // a later incarnation of this process, or a start by the node's own decision
		return nil
	}
	drained := false
	n.meta.View(func(s *state.State) {
		self, known := s.Node(inc.self.Name)
		drained = known && self.Draining
	})
	if !drained {
		// Retiring marks a node that is to leave the cluster; a crash during revive may have left it.
		if err := n.data.SetRetiring(false); err != nil {
			return &diskwatch.DiskError{Err: err}
		}
		return nil
	}
	if why := maintenance.AfterRestart(n.cfg.KeepMaintenance, n.data.Retiring()); why != "" {
		inc.log.Warn("node stays in maintenance and serves no clients until 'rabbitmq-upgrade revive'", "reason", why)
		return nil
	}
	r, err := n.meta.Propose(ctx, &state.SetDraining{Node: inc.self.Name})
	if err = cmp.Or(err, r.Refusal()); err != nil {
		return fmt.Errorf("end the maintenance: %w", err)
	}
	inc.log.Info("the restart has ended this node's maintenance")
	return nil
}
