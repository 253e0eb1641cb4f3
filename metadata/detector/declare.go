package detector

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren/metadata/state"
)

// place returns the incarnation that the verdict declares down.
func (n downVerdict) place() state.NodeIncarnation {
	return state.NodeIncarnation{Node: n.Node, Incarnation: n.Incarnation}
}

// String formats the verdict for the log.
func (n downVerdict) String() string { return fmt.Sprintf("%s/%d: %s", n.Node, n.Incarnation, n.cause) }

// records returns the verdicts in the form that the command NodesDown takes.
func records(down []downVerdict) (all []state.DownNode) {
	for _, n := range down {
		all = append(all, n.DownNode)
	}
	return all
}

// declare carries out the leader's verdicts. It proposes the Raft command NodesDown in the background, which promotes new masters for the
// queues of those nodes. It first claims each incarnation (claimTask), and skips those for which such a proposal is under way. A failure is
// logged, and the next tick decides anew.
func (d *Detector) declare(down []downVerdict) {
	if len(down) == 0 || !d.mayCommitNow(down) {
		return
	}
	down = slices.DeleteFunc(down, func(n downVerdict) bool { return !d.claimTask(n.place()) })
	if len(down) == 0 {
		return
	}
	release := func() {
		for _, n := range down {
			d.release(n.place())
		}
	}
	// start returns false if too many tasks are waiting. The claims are then released at once, so that the next tick can try again.
	ok := d.start(func(ctx context.Context) {
		defer release()
		ctx, cancel := context.WithTimeout(ctx, d.raftTimeout())
		defer cancel()
		d.log.Info("declaring nodes down", "nodes", down)
		if err := d.cfg.Raft.NodesDown(ctx, records(down)); err != nil && !errors.Is(err, state.ErrStale) {
			d.log.Warn("could not declare nodes down", "nodes", down, "error", err)
		}
	})
	if !ok {
		release()
	}
}

// mayCommitNow applies core.leavesMajority to the present evidence.
func (d *Detector) mayCommitNow(down []downVerdict) bool {
	g := d.group()
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.leavesMajority(d.cfg.Clock(), g, down)
}
