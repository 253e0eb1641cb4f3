package proposer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/metadata/state"
)

// LaggingError says that a permission was revoked or, if Routes is set, a route was created, but that some nodes which count as up have not
// confirmed it.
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

// AwaitRevocations returns when no node still grants a permission that this node knows to be revoked. It returns a *LaggingError if some
// node does not confirm that in time.
func (p *Proposer) AwaitRevocations(ctx context.Context) error {
	if p.revocationUnderWay() {
		// At the level Enforced, the nodes have also stopped whatever their clients are no longer permitted to do.
		return p.Await(ctx, Enforced, p.cfg.Metadata.RightsChanged())
	}
	return nil
}

// revocationUnderWay reports whether any other node may have clients and is not known to have applied the newest change of permissions.
func (p *Proposer) revocationUnderWay() bool {
	index := p.cfg.Metadata.RightsChanged()
	// At the level Serving, a node lags until it has applied the change or has paused. false leaves out the short wait for nodes that are
	// merely reachable.
	return slices.ContainsFunc(p.others(), func(n *state.Node) bool { return p.lags(n, Serving, index, false) })
}
