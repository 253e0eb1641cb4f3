package node

import (
	"context"
	"errors"

	"warren/ctl/admin"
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
