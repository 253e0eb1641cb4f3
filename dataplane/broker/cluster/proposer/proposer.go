// Package proposer changes the metadata for clients and operators. A change is visible on every reachable node before its author gets the
// answer, so a client that continues through another node finds what it has created (docs/design/metadata.md, Reads and writes).
//
// An index names an entry of the Raft log. A node that has lost contact with the majority pauses after a short time: it closes its clients.
// Until then it serves them by outdated metadata.
package proposer

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/link"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

const (
	callApplied    = "metadata.applied"
	proposeTimeout = 30 * time.Second
	// timePerObject is added to the timeout for each object of an import.
	timePerObject = time.Millisecond
)

// ErrNotUp means that the node takes no part in its cluster at present.
var ErrNotUp = door.ErrNotUp

// Metadata is this node's access to the metadata; see raftstore.Store.
type Metadata interface {
	View(func(*state.State))
	Propose(context.Context, state.Command) (state.Result, error)
	CatchUp(context.Context) error
	Refresh(context.Context) error
	HasReadLease() bool
	Applied() uint64
	CreationIndex(state.Route) uint64
	RightsChanged() uint64
	WaitApplied(ctx context.Context, index uint64) error
}

// Nodes reports what the heartbeats of other nodes say; see detector.Detector.
type Nodes interface {
	PeerApplied(node string) uint64
	Reachable(node string) bool
	// MayServe reports whether a node may still be serving clients, because it is not known to have paused and its time to do so has not
	// run out.
	MayServe(*state.Node) bool
}

// Links are the links to the other nodes; see link.Transport.
type Links interface {
	Call(ctx context.Context, node, method string, body []byte) ([]byte, error)
	HandleCall(method string, h link.CallHandler)
	Silent(node string) bool
	Timeout(work time.Duration) time.Duration
}

// Config configures a Proposer.
type Config struct {
	Self     string
	Log      *slog.Logger
	Metadata Metadata
	Nodes    Nodes
	Links    Links
	// Up returns the context of the node's current incarnation, or nil while the node takes no part in its cluster.
	Up func() context.Context
	// EnforceRevocations returns when this node has enforced on its clients all revocations of permissions that it has applied so far.
	EnforceRevocations func(context.Context) error
	// StallTimer measures how long the cluster has waited for its disks, which extends timeouts. It may be nil.
	Stalls *retry.StallTimer
}

// Proposer changes the metadata. Its methods may be called from any goroutine.
type Proposer struct {
	cfg Config

	mu       sync.Mutex
	progress map[string]*progress // by node
}

// New makes a proposer, and registers the handlers that answer the proposers of other nodes.
func New(cfg Config) *Proposer {
	cfg.Links.HandleCall(callApplied, func(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, awaitTimeout) // the caller may have no deadline, and asks again
		defer cancel()
		index, _ := binary.Uvarint(body)
		if err := cfg.Metadata.WaitApplied(ctx, index); err != nil {
			return nil, err
		}
		return nil, cfg.EnforceRevocations(ctx)
	})
	p := &Proposer{cfg: cfg, progress: map[string]*progress{}}
	cfg.Links.HandleCall(callProgress, p.answerProgress)
	return p
}

// View reads the metadata as this node has applied them.
func (p *Proposer) View(f func(*state.State)) { p.cfg.Metadata.View(f) }

// Up says whether the node takes part in its cluster.
func (p *Proposer) Up() bool { return p.cfg.Up() != nil }

// boundedContext returns a context that ends with ctx, after the timeout, or with the node's current incarnation.
func (p *Proposer) boundedContext(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc, error) {
	up := p.cfg.Up()
	if up == nil {
		return nil, nil, ErrNotUp
	}
	ctx, cancel := p.cfg.Stalls.WithTimeout(ctx, timeout)
	stop := context.AfterFunc(up, cancel)
	return ctx, func() { stop(); cancel() }, nil
}

// CatchUp returns when this node has applied every change that any node has confirmed before the call. A request for a change needs that
// before it is answered from this node's own metadata. It returns ErrNotUp, or an error if no leader answers.
func (p *Proposer) CatchUp(ctx context.Context) error {
	ctx, cancel, err := p.boundedContext(ctx, proposeTimeout)
	if err != nil {
		return err
	}
	defer cancel()
	return p.cfg.Metadata.CatchUp(ctx)
}

// Refresh returns when this node has applied every removal that any client can know of. It usually needs no call to another node. Its
// errors are those of CatchUp.
func (p *Proposer) Refresh(ctx context.Context) error {
	// HasReadLease says that this node's metadata are known to be recent enough without asking the leader.
	if p.Up() && p.cfg.Metadata.HasReadLease() {
		return nil
	}
	ctx, cancel, err := p.boundedContext(ctx, proposeTimeout)
	if err != nil {
		return err
	}
	defer cancel()
	return p.cfg.Metadata.Refresh(ctx)
}

// Propose has a command executed, and returns when every reachable node has applied it. It returns a *state.Error if the command was
// refused, ErrNotUp, or a *LaggingError.
func (p *Proposer) Propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	if r, answered, err := p.answerRedundant(ctx, cmd); answered || err != nil {
		return r, err
	}
	// revokes means that the command may withdraw a permission. repeats means that it may be the retry of a revocation that other nodes
	// have yet to apply. Both wait at the level Enforced, until the nodes have stopped what their clients may no longer do.
	var revokes, repeats bool
	p.View(func(s *state.State) { revokes, repeats = s.MayRevoke(cmd), s.MayRepeatRevocation(cmd) })
	repeats = repeats && p.revocationUnderWay()
	r, err := p.propose(ctx, cmd)
	switch {
	// Scripts take ErrNotFound for the success of an earlier attempt, so the revocation must be enforced by then.
	case revokes && errors.Is(err, state.ErrNotFound):
		err = cmp.Or(p.AwaitRevocations(ctx), err)
	case err != nil:
	case revokes, repeats:
		err = p.Await(ctx, Enforced, r.Index)
	default:
		err = p.awaitChange(ctx, cmd, r.Index)
	}
	return r, err
}

// awaitChange waits for the other nodes after a command that revokes no permission. The kind of the command decides on which nodes its
// author may rely afterwards. Reachable waits for the nodes that this node hears. Serving also waits until a node that is cut off has
// paused, because that node would confirm and drop the messages for a route that it does not know.
func (p *Proposer) awaitChange(ctx context.Context, cmd state.Command, index uint64) error {
	switch cmd.(type) {
	case *state.SetHadConsumers: // No wait: only the next master needs it, and a later entry names that master.
	case *state.DeclareQueue, *state.DeclareExchange, *state.Bind, *state.Import, *state.SetPolicy, *state.UndeleteQueue, *state.UndeleteVhost:
		// If the client's request goes on to make a binding, the wait for that binding covers this change too.
		if !door.HasBindingFollowing(ctx) {
			return p.Await(ctx, Serving, index)
		}
	default:
		return p.Await(ctx, Reachable, index)
	}
	return nil
}

// answerRedundant answers a command that would change nothing from this node's metadata, so that no node writes or syncs for it.
func (p *Proposer) answerRedundant(ctx context.Context, cmd state.Command) (r state.Result, answered bool, err error) {
	look := func(s *state.State) { r, answered = s.IsRedundant(cmd) }
	p.View(look)
	if !answered || state.CheckSizes(cmd) != nil {
		return state.Result{}, false, nil
	}
	if err := p.Refresh(ctx); err != nil { // the object may have been deleted through another node
		return state.Result{}, false, err
	}
	p.View(look)
	if answered {
		r.Index = p.cfg.Metadata.Applied()
		if route, declares := state.DeclaredRoute(cmd); declares {
			err = p.AwaitRoute(ctx, route)
		}
	}
	return r, answered, err
}

// propose submits a command to the leader and returns its result, without waiting for the other nodes to apply it.
func (p *Proposer) propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	if err := state.CheckSizes(cmd); err != nil {
		return state.Result{}, err
	}
	ctx, cancel, err := p.boundedContext(ctx, proposeTimeout+time.Duration(state.ImportedObjects(cmd))*timePerObject)
	if err != nil {
		return state.Result{}, err
	}
	defer cancel()
	r, err := p.cfg.Metadata.Propose(ctx, cmd)
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return r, fmt.Errorf("the change of the metadata is not confirmed, but may still take effect: %w", err)
	}
	if err != nil {
		return r, fmt.Errorf("the metadata could not be changed: %w", err)
	}
	return r, r.Refusal()
}
