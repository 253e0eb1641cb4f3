package proposer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/metadata/state"
)

// LaggingError says that a right was taken away, but that some nodes which count as up have not confirmed it.
type LaggingError struct{ Nodes []string }

// Error implements error.
func (e *LaggingError) Error() string {
	return fmt.Sprintf("the change is made, but %s did not confirm it, so clients there may still have their old rights; "+
		"'warren doctor' says what is wrong", strings.Join(e.Nodes, " and "))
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
