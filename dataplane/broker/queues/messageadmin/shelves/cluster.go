package shelves

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/link"
	"warren/dataplane/storage/removed"
	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file calls the nodes, and notices which of them do not answer.

const (
	// callTimeout is how long a node may take for one call, and patience how long it may take if its link is silent, too.
	callTimeout = 20 * time.Second
	patience    = 2 * time.Second
	// A node that answers with an error is asked so many times, with a pause between. It may only be behind with its metadata.
	attempts = 3
	pause    = 200 * time.Millisecond
)

var errNoAnswer = errors.New("no node answers for its removed messages")

// Peers calls the nodes, this one included; see link.Transport.
type Peers interface {
	link.Caller
	Silent(node string) bool
}

// Config connects a Cluster to its node.
type Config struct {
	Self    string
	Log     *slog.Logger
	View    func(func(*state.State))
	Propose func(context.Context, state.Command) (state.Result, error)
	Clock   clock.Source
	Peers   Peers
	// KeepingTime is how long this node keeps removed messages.
	KeepingTime time.Duration
	// Shelf is removed.Shelf.View of this node.
	Shelf func(use func(*removed.View) error) error
	// IsNearAlarm reports whether this node's disk is too full to keep a purge.
	IsNearAlarm func() bool
	// Reserve waits for the memory that one step needs.
	Reserve func(context.Context) (release func(), _ error)
}

// Cluster stands for the shelves of all nodes. Its methods may be called from any goroutine. Refusals are *door.Error, and any other error
// may pass.
type Cluster struct {
	cfg Config

	mu        sync.Mutex
	replaying map[queueName]bool // the queues whose messages a task of this node is replaying
}

// New makes a Cluster. Other nodes can call it after Register.
func New(cfg Config) *Cluster { return &Cluster{cfg: cfg, replaying: map[queueName]bool{}} }

// IsEnabled reports whether the nodes keep removed messages yet.
func (c *Cluster) IsEnabled() (enabled bool) {
	c.cfg.View(func(s *state.State) { enabled = s.FeatureEnabled(state.FeatureRelease9) })
	return enabled
}

// RefuseIfDisabled returns the refusal of a command that needs removed messages to be kept.
func (c *Cluster) RefuseIfDisabled() error {
	if !c.IsEnabled() {
		return door.Errorf(door.PreconditionFailed, "%v; when all nodes run 0.9, run 'rabbitmqctl enable_feature_flag all'",
			removed.ErrNotStarted)
	}
	return nil
}

// panel is the nodes that a command asks. One goroutine uses it.
type panel struct {
	*Cluster
	nodes  []string // this node first
	silent []string // sorted
	// erasure is the newest order to forget that this node knows. A node that does not know it yet must not answer.
	erasure uint64
}

// newPanel returns a panel of all nodes that can have a shelf. The given nodes, and those that are not up, are silent from the start.
func (c *Cluster) newPanel(silent []string) *panel {
	p := &panel{Cluster: c}
	c.cfg.View(func(s *state.State) {
		p.erasure = s.LastErasure()
		for _, n := range s.Nodes() {
			switch {
			case n.Witness:
			case !n.Status.Up() || slices.Contains(silent, n.Name):
				p.silent = append(p.silent, n.Name)
			case n.Name == c.cfg.Self:
				p.nodes = slices.Insert(p.nodes, 0, n.Name)
			default:
				p.nodes = append(p.nodes, n.Name)
			}
		}
	})
	return p
}

// leaveOut makes a node silent after it has failed to answer.
func (p *panel) leaveOut(node string, err error) {
	p.cfg.Log.Info("a node does not answer for its removed messages", "peer", node, "error", err)
	p.nodes = slices.DeleteFunc(slices.Clone(p.nodes), func(n string) bool { return n == node })
	p.silent = slices.Sorted(slices.Values(append(slices.Clip(p.silent), node)))
}

// question is the body of each call.
type question[Q any] struct {
	Erasure uint64 `msgpack:"e"`
	Body    Q      `msgpack:"b"`
}

// ask calls a method of one node. It may run beside other calls of the panel.
func ask[A, Q any](ctx context.Context, p *panel, node, method string, q Q) (A, error) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if node != p.cfg.Self {
		watching.Go(func() {
			for began := time.Now(); retry.Sleep(ctx, pause); {
				if p.cfg.Peers.Silent(node) && time.Since(began) >= patience {
					cancel()
				}
			}
		})
	}
	for attempt := 1; ; attempt++ {
		a, err := link.Ask[A](ctx, p.cfg.Peers, node, method, question[Q]{p.erasure, q})
		if !errors.As(err, new(*link.CallError)) || attempt == attempts || !retry.Sleep(ctx, pause) {
			return a, err
		}
	}
}

// answer is what one node has answered.
type answer[A any] struct {
	node string
	body A
}

// askAll calls a method of all nodes at once, and returns the answers in the order of the panel. It fails if there is none.
func askAll[A, Q any](ctx context.Context, p *panel, method string, q Q) (answers []answer[A], _ error) {
	nodes := p.nodes
	bodies, errs := make([]A, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { bodies[i], errs[i] = ask[A](ctx, p, node, method, q) })
	}
	asking.Wait()
	for i, node := range nodes {
		switch {
		case errs[i] == nil:
			answers = append(answers, answer[A]{node, bodies[i]})
		case ctx.Err() != nil:
			return answers, ctx.Err()
		case method == callMark && errors.As(errs[i], new(*link.CallError)): // a node with a full disk can still be read
		default:
			p.leaveOut(node, errs[i])
		}
	}
	if len(answers) == 0 {
		return nil, errNoAnswer
	}
	return answers, nil
}
