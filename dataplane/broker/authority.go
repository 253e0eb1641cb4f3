package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// A node that was stalled or cut off runs on for a moment with the users and rights that it knew. This file keeps it
// from acting on them (docs/security.md, Taking rights away).

const (
	// leaderPatience outlasts an election. pausedPatience is for a node that knows that it has no majority.
	leaderPatience = 30 * time.Second
	pausedPatience = time.Second
)

// RefreshRights returns when the node knows of every right that was taken away before the call, whether or not the node
// is up. Error: ErrNotUp.
func (n *Node) RefreshRights(ctx context.Context) error {
	patience := leaderPatience
	if n.Paused() != "" {
		patience = pausedPatience
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := n.meta.CatchUp(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrNotUp, err)
	}
	if inc := n.current.Load(); inc == nil || !(sessionNode{inc}).Up(inc.self) { // nobody has told it whose logins ended
		n.Accounts.ForgetApprovals()
	}
	return nil
}

// proposeForUser proposes what this node has authorised. The leader refuses it if the node has been declared down.
func (n *Node) proposeForUser(ctx context.Context, cmd state.Command) (state.Result, error) {
	r, err := n.Proposer.Propose(raftstore.WhileUp(ctx, n.cfg.Node), cmd)
	if errors.Is(err, raftstore.ErrDeclaredDown) {
		err = ErrNotUp
	}
	if err == nil {
		n.Events.Executed(cmd)
	}
	return r, err
}
