package broker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// A node that was stalled or cut off runs on for a moment with the users and rights that it knew. This file keeps it
// from acting on them (docs/operating/security.md, Take rights away).

const (
	// electionWait outlasts an election. pausedWait is for a node that knows that it has no majority.
	electionWait = 30 * time.Second
	pausedWait   = time.Second
)

// RefreshRights returns when the node knows of every right that was taken away before the call, whether or not the node
// is up. Error: ErrNotUp.
func (n *Node) RefreshRights(ctx context.Context) error {
	timeout := electionWait
	if n.Paused() != "" {
		timeout = pausedWait
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := n.meta.CatchUp(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrNotUp, err)
	}
	if inc := n.current.Load(); inc == nil || !(sessionNode{inc}).Up(inc.self) { // nobody has told it whose logins ended
		n.Accounts.ForgetApprovals()
		if n.wasUp.Load() && !n.absenceNoted.Swap(true) { // only once, or no request would outlast its own login
			n.Accounts.EndAllLogins()
		}
	}
	return nil
}

// stallGuard holds back what clients have sent to a node that stood still. Meanwhile the node may have been declared
// down, and then the commands that took rights away have returned without it.
type stallGuard struct {
	inc      *incarnation
	question retry.Question
	checked  atomic.Int64 // when the incarnation was last known to be up, by the detector's clock
	asking   atomic.Bool  // on behalf of passed
}

// askAgain is the pause between two questions to a leader that does not answer.
const askAgain = 100 * time.Millisecond

// await returns when the incarnation is known to have outlasted its last stall, or when ctx ends. If it was declared
// down, its clients are about to be closed.
func (g *stallGuard) await(ctx context.Context) {
	n := g.inc.node
	for woke := n.detector.AwakeSince(); g.checked.Load() < int64(woke) && ctx.Err() == nil; {
		_ = g.question.Ask(ctx, func() bool { return g.checked.Load() >= int64(woke) }, func() error { return g.ask(ctx) })
	}
}

// passed reports whether await would return at once. If not, it sees to it that somebody asks.
func (g *stallGuard) passed() bool {
	if g.checked.Load() >= int64(g.inc.node.detector.AwakeSince()) {
		return true
	}
	if g.asking.CompareAndSwap(false, true) {
		g.inc.tasks.Go(func() {
			defer g.asking.Store(false)
			g.await(g.inc.ctx)
		})
	}
	return false
}

func (g *stallGuard) ask(ctx context.Context) error {
	n := g.inc.node
	asked := n.detector.Now()
	err := sessionNode{g.inc}.ifUp(n.meta.CatchUp(ctx))
	if err == nil {
		g.checked.Store(int64(asked))
	} else {
		retry.Sleep(ctx, askAgain)
	}
	return err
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
