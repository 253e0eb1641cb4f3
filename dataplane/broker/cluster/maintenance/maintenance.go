// Package maintenance takes nodes out of service for operators: for a while (Drain, Revive), or for good (Forget).
package maintenance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/broker/cluster/proposer"
	"warren/metadata/state"
)

// The reasons for which Forget refuses to remove a node.
var (
	ErrNotMember = errors.New("the node is not in the cluster")
	ErrStillUp   = errors.New("the node is up")
)

// readyPoll is how often Revive checks whether the node is ready.
const readyPoll = 10 * time.Millisecond

// Metadata is how the metadata are read and changed; see proposer.Proposer.
type Metadata interface {
	View(func(*state.State))
	Up() bool
	CatchUp(context.Context) error
	Propose(context.Context, state.Command) (state.Result, error)
	AwaitEverywhere(context.Context)
}

// Group is the Raft group of the metadata; see raftstore.Store.
type Group interface {
	KnowsMember(ctx context.Context, name string) (bool, error)
	RemoveMember(ctx context.Context, name string) error
}

// Node is this node's service to clients.
type Node interface {
	// Ready reports whether the node fulfils its role, which is to serve clients unless it is a witness.
	Ready() bool
	// CloseClients returns when the clients of the drained node have been disconnected.
	CloseClients()
	// HandOverMasters moves the masters on this node to synchronised mirrors elsewhere, as far as there are any.
	HandOverMasters(context.Context)
}

// Maintenance carries out operators' maintenance commands on the node Self. Its methods may be called from any goroutine.
type Maintenance struct {
	Self     string
	Metadata Metadata
	Group    Group
	Node     Node
	Disk     Disk // records whether the node is retiring, that is about to leave the cluster
}

// Forget removes a node that is not up from the cluster, and from every queue. Queues that were waiting for that node continue from another
// copy at once (state.ForgetNode). It returns ErrNotMember, ErrStillUp, proposer.ErrNotUp if this node is not up, or the error of the
// metadata.
func (m *Maintenance) Forget(ctx context.Context, name string) error {
	if !m.Metadata.Up() {
		return proposer.ErrNotUp
	}
	if err := m.Metadata.CatchUp(ctx); err != nil { // the node may be up again
		return err
	}
	member, err := m.Group.KnowsMember(ctx, name)
	if err != nil {
		return err
	}
	var record *state.Node
	var known bool
	m.Metadata.View(func(s *state.State) { record, known = s.Node(name) })
	switch {
	case !known && !member:
		return ErrNotMember
	case known && record.Status.Up():
		return ErrStillUp
	}
	if err := m.Group.RemoveMember(ctx, name); err != nil {
		return err
	}
	if known {
		if _, err := m.Metadata.Propose(ctx, &state.ForgetNode{Node: name}); err != nil && !errors.Is(err, state.ErrNotFound) {
			return err // ErrNotFound means that the leader has removed the node already.
		}
	}
	return nil
}

// OnlyCopies returns the queues whose only copy is on node. Forget deletes them.
func (m *Maintenance) OnlyCopies(node string) (queues []*state.Queue) {
	m.Metadata.View(func(s *state.State) {
		for _, q := range s.Queues() {
			if len(q.Members) > 0 && !slices.ContainsFunc(q.Members, func(m state.Member) bool { return m.Node != node }) {
				queues = append(queues, q)
			}
		}
	})
	return queues
}

// Drain puts this node into maintenance (upgrades.md). Its clients are disconnected and no new ones are accepted, masters that have a
// synchronised mirror elsewhere are handed over, and the node gets no new mirrors. Drain returns when the masters have moved. AfterRestart
// says whether the maintenance outlasts a restart.
func (m *Maintenance) Drain(ctx context.Context) error {
	if _, err := m.Metadata.Propose(ctx, &state.SetDraining{Node: m.Self, On: true}); err != nil {
		return err
	}
	m.Node.CloseClients()
	m.Node.HandOverMasters(ctx)
	m.Metadata.AwaitEverywhere(ctx) // so that every node shows the moved masters afterwards
	return ctx.Err()
}

// Revive takes this node out of maintenance and returns when it is ready again.
func (m *Maintenance) Revive(ctx context.Context) error {
	if _, err := m.Metadata.Propose(ctx, &state.SetDraining{Node: m.Self}); err != nil {
		return err
	}
	if err := m.Disk.SetRetiring(false); err != nil {
		return err
	}
	tick := time.NewTicker(readyPoll)
	defer tick.Stop()
	for !m.Node.Ready() {
		if !m.Metadata.Up() {
			return proposer.ErrNotUp
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("the node is out of maintenance, but does not serve clients yet: %w", ctx.Err())
		}
	}
	return nil
}

// Active says whether this node is up and drained.
func (m *Maintenance) Active() (draining bool) {
	if !m.Metadata.Up() {
		return false
	}
	m.Metadata.View(func(s *state.State) {
		self, known := s.Node(m.Self)
		draining = known && self.Status == state.NodeDraining
	})
	return draining
}
