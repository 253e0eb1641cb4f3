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

// A node that was stalled or cut off briefly keeps running with the users and permissions that it knew, which may have been revoked
// meanwhile. This file keeps it from acting on them (docs/operating/security.md, Take rights away).

const (
	// How long RefreshRights waits for the leader. electionWait outlasts an election, and pausedWait applies to a node that knows that it
	// has no majority.
	electionWait = 30 * time.Second
	pausedWait   = time.Second
)

// RefreshRights returns when the node knows of every permission that was revoked before the call, whether or not the node is up. It returns
// ErrNotUp if it cannot find out.
func (n *Node) RefreshRights(ctx context.Context) error {
	timeout := electionWait
	if n.PauseReason() != "" {
		timeout = pausedWait
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := n.meta.CatchUp(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrNotUp, err)
	}
	// A node that is down may miss that a user was deleted or had its logins revoked. So the node forgets the cached answers of external
	// authentication services (approvals), and invalidates all logins that it has granted.
	if inc := n.current.Load(); inc == nil || !(sessionNode{inc}).Up(inc.self) { // A node that is down is not told whose logins have ended.
		n.Accounts.ForgetApprovals()
		if n.wasUp.Load() && !n.loginsEnded.Swap(true) { // Only once, or every request would end its own login.
			n.Accounts.EndAllLogins()
		}
	}
	return nil
}

// stallGuard holds back the clients' input after the node has stalled, until the leader has confirmed that the node is still up. During the
// stall the node may have been declared down, and commands that revoke permissions have then completed without waiting for it.
type stallGuard struct {
	inc           *incarnation
	coalescer     retry.Coalescer
	confirmedUpAt atomic.Int64 // when the incarnation was last known to be up, by the detector's clock
	asking        atomic.Bool  // confirmedUp has started a goroutine that is asking the leader
}

// leaderRetryPause is the pause between two attempts to ask a leader that does not answer.
const leaderRetryPause = 100 * time.Millisecond

// await returns when the incarnation is known to have survived its last stall, or when ctx ends. If it was declared down, its clients are
// about to be closed.
func (g *stallGuard) await(ctx context.Context) {
	n := g.inc.node
	for woke := n.detector.AwakeSince(); g.confirmedUpAt.Load() < int64(woke) && ctx.Err() == nil; {
		_ = g.coalescer.Ask(ctx, func() bool { return g.confirmedUpAt.Load() >= int64(woke) }, func() error { return g.ask(ctx) })
	}
}

// confirmedUp reports whether await would return at once. If not, it starts asking the leader in the background.
func (g *stallGuard) confirmedUp() bool {
	if g.confirmedUpAt.Load() >= int64(g.inc.node.detector.AwakeSince()) {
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

// ask catches up with the leader. If the incarnation is still up then, it is known to have been up when the question was sent.
func (g *stallGuard) ask(ctx context.Context) error {
	n := g.inc.node
	asked := n.detector.Now()
	err := sessionNode{g.inc}.requireUp(n.meta.CatchUp(ctx))
	if err == nil {
		g.confirmedUpAt.Store(int64(asked))
	} else {
		retry.Sleep(ctx, leaderRetryPause)
	}
	return err
}

// proposeForUser proposes a command that this node has authorised for a user. The leader refuses it if the node has been declared down.
func (n *Node) proposeForUser(ctx context.Context, cmd state.Command) (state.Result, error) {
	r, err := n.Proposer.Propose(raftstore.WhileUp(ctx, n.cfg.Node), cmd)
	if errors.Is(err, raftstore.ErrDeclaredDown) {
		err = ErrNotUp
	}
	if err == nil {
		n.Events.Executed(cmd, raftstore.Author(ctx))
	}
	return r, err
}
