package proposer

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/metadata/state"
)

const (
	// revokeTimeout is several times what the leader takes to declare a silent node down.
	revokeTimeout = 20 * time.Second
	// askAgain is how long a node may take for its answer before the metadata are read again.
	askAgain = 250 * time.Millisecond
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
	if index := p.cfg.Metadata.RightsChanged(); p.servesWithout(index) {
		return p.awaitRevocation(ctx, index)
	}
	return nil
}

// awaitRevocation returns when every node has acted on an entry, or has been declared down and has paused. A node
// that stalls for a moment would otherwise go on delivering to a user whom the operator believes to be gone.
func (p *Proposer) awaitRevocation(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, revokeTimeout)
	defer cancel()
	others := p.othersUp()
	lagging := make([]string, len(others))
	var asking sync.WaitGroup
	for i, node := range others {
		asking.Go(func() {
			if !p.confirms(ctx, node, index) {
				lagging[i] = node
			}
		})
	}
	asking.Wait()
	if lagging = slices.DeleteFunc(lagging, func(node string) bool { return node == "" }); len(lagging) > 0 {
		return &LaggingError{lagging}
	}
	p.awaitServing(ctx, index)
	return p.cfg.Settle(ctx)
}

func (p *Proposer) confirms(ctx context.Context, node string, index uint64) bool {
	for ctx.Err() == nil {
		if !slices.Contains(p.othersUp(), node) {
			return true
		}
		attempt, cancel := context.WithTimeout(ctx, askAgain)
		_, err := p.cfg.Links.Call(attempt, node, callApplied, binary.AppendUvarint(nil, index))
		if err != nil {
			<-attempt.Done() // a link that is down fails at once
		}
		cancel()
		if err == nil {
			return true
		}
	}
	return false
}

func (p *Proposer) othersUp() (up []string) {
	p.View(func(s *state.State) {
		for _, n := range s.Nodes() {
			if n.Status.Up() && n.Name != p.cfg.Self {
				up = append(up, n.Name)
			}
		}
	})
	return up
}

// warnOfOlderNodes is for an upgrade: nodes of the last release confirm a change without ending what their clients do.
func (p *Proposer) warnOfOlderNodes() {
	var upgraded bool
	p.View(func(s *state.State) { upgraded = s.FeatureEnabled(state.FeatureRelease3) })
	if !upgraded && len(p.othersUp()) > 0 {
		p.cfg.Log.Warn("a right was taken away during an upgrade; consumers and traces on nodes of the older version " +
			"keep it until their connections end")
	}
}
