package proposer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/metadata/state"
)

// LaggingError says that a right was taken away or a route was made, but that some nodes which count as up have not confirmed it.
type LaggingError struct {
	Nodes  []string
	Routes bool
}

// Error implements error.
func (e *LaggingError) Error() string {
	effect := "clients there may still have their old rights"
	if e.Routes {
		effect = "messages that are published there may miss it"
	}
	return fmt.Sprintf("the change is made, but %s did not confirm it, so %s; 'warren doctor' says what is wrong",
		strings.Join(e.Nodes, " and "), effect)
}

// AwaitRevocations returns when no node grants a right any more that this one knows to be taken away. Error: a *LaggingError.
func (p *Proposer) AwaitRevocations(ctx context.Context) error {
	if p.revocationUnderWay() {
		return p.Await(ctx, Enforced, p.cfg.Metadata.RightsChanged())
	}
	return nil
}

// revocationUnderWay reports whether another node may have clients, and is not known to have the newest change of rights.
func (p *Proposer) revocationUnderWay() bool {
	index := p.cfg.Metadata.RightsChanged()
	return slices.ContainsFunc(p.others(), func(n *state.Node) bool { return p.lags(n, Serving, index, false) })
}
