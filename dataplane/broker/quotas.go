package broker

import (
	"context"

	"warren/dataplane/broker/cluster/proposer"
	"warren/metadata/state"
)

// quotaGuard refuses commands that would exceed the configured numbers of objects, whichever interface they come from. Each node creates
// limited objects one at a time. Nodes that do so at the same moment can each exceed the limit by one command.
type quotaGuard struct {
	proposer.Metadata
	quotas   state.Quotas
	creating chan struct{} // a semaphore with one place, held while a limited object is created
}

func guardQuotas(meta proposer.Metadata, quotas state.Quotas) quotaGuard {
	return quotaGuard{meta, quotas, make(chan struct{}, 1)}
}

// Propose implements proposer.Metadata.
func (g quotaGuard) Propose(ctx context.Context, cmd state.Command) (r state.Result, err error) {
	if !g.quotas.AppliesTo(cmd) {
		return g.Metadata.Propose(ctx, cmd)
	}
	select {
	case g.creating <- struct{}{}:
		defer func() { <-g.creating }()
	case <-ctx.Done():
		return r, ctx.Err()
	}
	var refused *state.Error
	g.View(func(s *state.State) { refused = g.quotas.Check(s, cmd) })
	if refused != nil {
		return state.Result{Err: refused}, nil
	}
	if r, err = g.Metadata.Propose(ctx, cmd); err == nil {
		err = g.WaitApplied(ctx, r.Index) // the next command's check must count this one
	}
	return r, err
}
