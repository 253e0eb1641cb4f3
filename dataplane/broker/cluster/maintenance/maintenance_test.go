package maintenance

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/cluster/proposer"
	"warren/metadata/state"
)

const self = brokertest.Self

// cluster plays the Raft group, and the clients' side of rabbit@a; steps are what it was asked, in order.
type cluster struct {
	*brokertest.Metadata
	down    bool // rabbit@a takes no part in its cluster
	ready   func() bool
	members []string
	broken  error // why no member can be removed
	steps   []string
}

func (c *cluster) Retiring() bool                  { return false }
func (c *cluster) SetRetiring(bool) error          { return nil }
func (c *cluster) Up() bool                        { return !c.down }
func (c *cluster) AwaitEverywhere(context.Context) { c.steps = append(c.steps, "await") }
func (c *cluster) Ready() bool                     { return c.ready() }
func (c *cluster) CloseClients()                   { c.steps = append(c.steps, "close clients") }
func (c *cluster) HandOverMasters(context.Context) { c.steps = append(c.steps, "hand over") }

func (c *cluster) KnowsMember(_ context.Context, name string) (bool, error) {
	return slices.Contains(c.members, name), nil
}

func (c *cluster) RemoveMember(_ context.Context, name string) error {
	if c.broken == nil {
		c.members = slices.DeleteFunc(c.members, func(m string) bool { return m == name })
	}
	return c.broken
}

func newCluster(t *testing.T) (*Maintenance, *cluster) {
	c := &cluster{Metadata: brokertest.NewMetadata(t, "b", "c"), members: []string{self, "b", "c", "new"}}
	return &Maintenance{Self: self, Metadata: c, Group: c, Node: c, Disk: c}, c
}

// A node that is down leaves the cluster with what it alone had; one that is up, or that nobody knows, does not.
func TestForget(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newCluster(t)
		c.SetPolicy("^m", `{"ha-mode":"all"}`)
		c.Declare("only", "b")
		mirrored := c.Declare("m", "b", "c")
		if got := m.OnlyCopies("b"); len(got) != 1 || got[0].Name != "only" {
			t.Errorf("only b has %v", got)
		}
		c.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "b", Incarnation: 1, Reason: state.ReasonFailure}}})
		c.broken = errors.New("no leader")
		if err := m.Forget(t.Context(), "b"); !errors.Is(err, c.broken) || len(c.Queue(mirrored.ID).Members) != 3 {
			t.Errorf("without a leader: %v", err)
		}
		c.broken = nil
		c.members = slices.DeleteFunc(c.members, func(m string) bool { return m == "b" }) // a leader that died has done half of it
		for _, tc := range []struct {
			node string
			want error
		}{{"c", ErrStillUp}, {"x", ErrNotMember}, {"b", nil}, {"b", ErrNotMember}, {"new", nil}} {
			if err := m.Forget(t.Context(), tc.node); !errors.Is(err, tc.want) {
				t.Errorf("forget %s: %v, want %v", tc.node, err, tc.want)
			}
		}
		if !slices.Equal(c.members, []string{self, "c"}) {
			t.Errorf("members are %v", c.members)
		}
		if q := c.Queue(mirrored.ID); q == nil || q.Master != "c" || len(q.Members) != 2 || len(m.OnlyCopies("b")) > 0 {
			t.Errorf("the mirrored queue is %+v", q)
		}
		c.down = true
		if err := m.Forget(t.Context(), "c"); !errors.Is(err, proposer.ErrNotUp) {
			t.Errorf("on a node that is not up: %v", err)
		}
	})
}

// A node that is drained sends its clients away before it gives its masters up, and says so until it is revived and ready.
func TestDrainAndRevive(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newCluster(t)
		if m.Active() {
			t.Error("in maintenance from the beginning")
		}
		if err := m.Drain(t.Context()); err != nil || !m.Active() {
			t.Errorf("drained: %v, %v", m.Active(), err)
		}
		if want := []string{"close clients", "hand over", "await"}; !slices.Equal(c.steps, want) {
			t.Errorf("drained by %v, want %v", c.steps, want)
		}
		readyAt := time.Now().Add(3 * time.Second)
		c.ready = func() bool { return !time.Now().Before(readyAt) }
		if err := m.Revive(t.Context()); err != nil || m.Active() || time.Now().Before(readyAt) {
			t.Errorf("revived: %v, %v", !m.Active(), err)
		}

		c.ready = func() bool { return false }
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := m.Revive(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "does not serve clients yet") {
			t.Errorf("a node that does not get ready: %v", err)
		}
		c.Must(&state.SetDraining{Node: self, On: true})
		c.ready = func() bool { c.down = true; return false }
		if err := m.Revive(t.Context()); !errors.Is(err, proposer.ErrNotUp) || m.Active() {
			t.Errorf("a node that leaves its cluster meanwhile: %v", err)
		}
	})
}

// What the metadata do not take has no effect on clients, and can be asked for again.
func TestWithoutALeader(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newCluster(t)
		c.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "b", Incarnation: 1, Reason: state.ReasonFailure}}})
		noLeader := errors.New("no leader")
		c.Fail(func(state.Command) error { return noLeader })
		for i, err := range []error{m.Drain(t.Context()), m.Revive(t.Context()), m.Forget(t.Context(), "b")} {
			if !errors.Is(err, noLeader) || len(c.steps) > 0 {
				t.Errorf("request %d: %v, after %v", i, err, c.steps)
			}
		}
		c.Fail(nil)
		if err := m.Forget(t.Context(), "b"); err != nil {
			t.Errorf("a node that has left the group and is still in the metadata: %v", err)
		}
		if err := m.Forget(t.Context(), "b"); !errors.Is(err, ErrNotMember) {
			t.Errorf("afterwards: %v", err)
		}
	})
}

// The leader may remove the record of a former member first.
func TestForgetRacesWithTheLeader(t *testing.T) {
	m, c := newCluster(t)
	c.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "b", Incarnation: 1}}})
	c.Fail(func(state.Command) error { return state.ErrNotFound })
	if err := m.Forget(t.Context(), "b"); err != nil {
		t.Error(err)
	}
}
