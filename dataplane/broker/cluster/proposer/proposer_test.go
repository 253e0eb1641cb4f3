package proposer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/link"
	"warren/metadata/state"
)

// cluster plays the nodes b to e: b answers, c has applied everything, d cannot be reached, e hangs.
type cluster struct {
	*brokertest.Metadata
	mu      sync.Mutex
	calls   []string
	handler link.CallHandler
	waited  uint64
	serving bool
}

func (c *cluster) WaitApplied(_ context.Context, index uint64) error {
	c.waited = index
	return nil
}

func (c *cluster) PeerApplied(node string) uint64 {
	if node == "c" {
		return 1 << 40
	}
	return 0
}

func (c *cluster) Reachable(node string) bool { return node != "d" }

func (c *cluster) Silent(string) bool { return false }

func (c *cluster) Timeout(work time.Duration) time.Duration { return work }

func (c *cluster) MayServe(*state.Node) bool { return c.serving }

func (c *cluster) HandleCall(method string, h link.CallHandler) {
	if method == callApplied {
		c.handler = h
	}
}

func (c *cluster) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	index, _ := binary.Uvarint(body)
	c.mu.Lock()
	c.calls = append(c.calls, fmt.Sprintf("%s %s %d", node, method, index))
	c.mu.Unlock()
	if node == "e" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return nil, nil
}

func (c *cluster) called() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	calls := c.calls
	c.calls = nil
	slices.Sort(calls)
	return calls
}

func newProposer(t *testing.T, up func() context.Context, others ...string) (*Proposer, *cluster) {
	c := &cluster{Metadata: brokertest.NewMetadata(t, others...)}
	return New(Config{
		Self: brokertest.Self, Log: slog.New(slog.DiscardHandler), Metadata: c, Nodes: c, Links: c, Up: up,
		EnforceRevocations: func(context.Context) error { return nil },
	}), c
}

// A change is waited for on the nodes that can be reached and have not said that they have it.
func TestProposeWaitsForOthers(t *testing.T) {
	p, c := newProposer(t, t.Context, "b", "c", "d")
	r, err := p.Propose(t.Context(), &state.AddVhost{Name: "x"})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := c.called(), []string{fmt.Sprintf("b metadata.applied %d", r.Index)}; r.Index == 0 || !slices.Equal(got, want) {
		t.Errorf("asked %v, want %v", got, want)
	}
	_, err = p.Propose(t.Context(), &state.AddVhost{Name: "x"})
	if !errors.Is(err, state.ErrExists) {
		t.Errorf("a vhost that exists: %v", err)
	}
	if got := c.called(); len(got) > 0 {
		t.Errorf("a refusal was waited for: %v", got)
	}
	p.AwaitEverywhere(t.Context())
	if got, want := c.called(), []string{fmt.Sprintf("b metadata.applied %d", c.Applied())}; !slices.Equal(got, want) {
		t.Errorf("asked %v, want %v", got, want)
	}
	if _, err := c.handler(t.Context(), link.PeerID{}, binary.AppendUvarint(nil, 77)); err != nil || c.waited != 77 {
		t.Errorf("the question of another node: waited for %d, %v", c.waited, err)
	}
}

// applying is metadata whose newest entry is visible, but has not reached the subscribers until done is closed.
type applying struct {
	*cluster
	done chan struct{}
}

func (a applying) Applied() uint64 { return a.cluster.Applied() - 1 }

func (a applying) WaitApplied(_ context.Context, index uint64) error {
	if index > a.Applied() {
		<-a.done
	}
	return nil
}

// A client that is answered any earlier publishes by a routing table that lacks what the client has declared.
func TestRepeatedDeclarationWaitsForItsOwnNode(t *testing.T) {
	binding := &state.Bind{Binding: state.Binding{Vhost: "/", Source: "amq.direct", Destination: "q", Kind: state.KindQueue}}
	for name, repeat := range map[string]func(context.Context, *Proposer) error{
		"binding": func(ctx context.Context, p *Proposer) error { _, err := p.Propose(ctx, binding); return err },
		"import":  func(ctx context.Context, p *Proposer) error { return p.AwaitRoutes(ctx) },
	} {
		synctest.Test(t, func(t *testing.T) {
			p, c := newProposer(t, t.Context)
			c.Declare("q", brokertest.Self)
			c.Must(binding)
			metadata, began := applying{c, make(chan struct{})}, time.Now()
			p.cfg.Metadata = metadata
			time.AfterFunc(time.Second, func() { close(metadata.done) })
			if err := repeat(t.Context(), p); err != nil || time.Since(began) != time.Second {
				t.Errorf("%s: answered after %v with the error %v", name, time.Since(began), err)
			}
		})
	}
}

// A node that hangs holds a change up for two seconds at most.
func TestProposeWaitsNotForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newProposer(t, t.Context, "b", "e")
		ctx, cancel := context.WithTimeout(t.Context(), applyTimeout+1)
		defer cancel()
		if _, err := p.Propose(ctx, &state.AddVhost{Name: "x"}); err != nil || ctx.Err() != nil {
			t.Errorf("%v, %v", err, ctx.Err())
		}
	})
}

func TestNotUp(t *testing.T) {
	p, c := newProposer(t, func() context.Context { return nil })
	before := c.Applied()
	_, err := p.Propose(t.Context(), &state.AddVhost{Name: "x"})
	if !errors.Is(err, ErrNotUp) {
		t.Errorf("%v, want %v", err, ErrNotUp)
	}
	if p.Up() || c.Applied() != before {
		t.Error("a node that is not up changed the metadata")
	}
}

// leaderless is metadata that never answer.
type leaderless struct{ *cluster }

func (leaderless) Propose(ctx context.Context, _ state.Command) (state.Result, error) {
	<-ctx.Done()
	return state.Result{}, ctx.Err()
}

// Without a leader a change ends with the time limit or with the incarnation.
func TestNoLeader(t *testing.T) {
	for _, life := range []time.Duration{time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			up, end := context.WithTimeout(t.Context(), life)
			defer end()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
			defer cancel()
			p, c := newProposer(t, func() context.Context { return up })
			p.cfg.Metadata = leaderless{c}
			began := time.Now()
			if _, err := p.Propose(ctx, &state.AddVhost{Name: "x"}); err == nil || time.Since(began) != min(life, proposeTimeout) {
				t.Errorf("incarnation of %v: %v after %v", life, err, time.Since(began))
			}
		})
	}
}

// A node that is starting can be reached, but has no clients who could miss the change.
func TestNodeThatIsDownIsNotAwaited(t *testing.T) {
	p, c := newProposer(t, t.Context, "b")
	c.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "b", Incarnation: 1}}})
	p.AwaitEverywhere(t.Context())
	if len(c.called()) > 0 {
		t.Error("it was asked")
	}
}

// A node is not asked again for what it has confirmed.
func TestAnswersOfNodesAreRemembered(t *testing.T) {
	p, c := newProposer(t, t.Context, "b")
	p.AwaitEverywhere(t.Context())
	p.AwaitEverywhere(t.Context())
	if got := c.called(); len(got) != 1 {
		t.Errorf("asked %v", got)
	}
}

func TestUnansweredChangeIsNotCalledFailed(t *testing.T) {
	p, c := newProposer(t, t.Context)
	c.Fail(func(state.Command) error { return context.DeadlineExceeded })
	_, err := p.Propose(t.Context(), &state.AddVhost{Name: "x"})
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "may still take effect") {
		t.Error(err)
	}
}

func TestAwaitPausesFailsWhileADownNodeMayServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, c := newProposer(t, t.Context, "b", "c")
		c.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "b", Incarnation: 1, Reason: state.ReasonFailure}}})
		for _, c.serving = range []bool{true, false} {
			if err := p.AwaitPauses(t.Context()); (err != nil) != c.serving {
				t.Errorf("the node may serve: %v; the wait returns %v", c.serving, err)
			}
		}
	})
}
