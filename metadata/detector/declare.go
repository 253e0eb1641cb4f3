package detector

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren/metadata/state"
)

func (n condemned) place() state.Place { return state.Place{Node: n.Node, Incarnation: n.Incarnation} }

// String is the form that the log has.
func (n condemned) String() string { return fmt.Sprintf("%s/%d: %s", n.Node, n.Incarnation, n.cause) }

func records(down []condemned) (all []state.DownNode) {
	for _, n := range down {
		all = append(all, n.DownNode)
	}
	return all
}

// declare proposes NodesDown for those that are not being declared already.
func (d *Detector) declare(down []condemned) {
	down = slices.DeleteFunc(down, func(n condemned) bool { return !d.claim(n.place()) })
	if len(down) == 0 {
		return
	}
	release := func() {
		for _, n := range down {
			d.release(n.place())
		}
	}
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
