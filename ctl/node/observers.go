package node

import (
	"context"
	"errors"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/metadata/state"
)

// setEventExchange creates the event exchange, or deletes it with its bindings.
func (a *adapter) setEventExchange(ctx context.Context, to admin.Switch) error {
	vhost := a.cfg.Config.EventExchangeVhost()
	if to.On {
		return a.propose(ctx, state.DeclareEventExchange(vhost))
	}
	_, err := a.n.Propose(ctx, &state.DeleteExchange{Vhost: vhost, Name: state.EventExchange})
	if errors.Is(err, state.ErrNotFound) {
		return nil
	}
	return refusal(err)
}

// setTracing proposes nothing if there is nothing to change, so that turning tracing off needs no feature flag.
func (a *adapter) setTracing(ctx context.Context, to info.VHost) error {
	if err := a.n.CatchUp(ctx); err != nil {
		return refusal(err)
	}
	var now *state.Vhost
	a.n.View(func(s *state.State) { now, _ = s.Vhost(to.Name) })
	if now != nil && now.Tracing == to.Tracing {
		return nil
	}
	return a.propose(ctx, &state.SetTracing{Vhost: to.Name, On: to.Tracing})
}
