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

// Why a node is not forgotten.
var (
	ErrNotMember = errors.New("the node is not in the cluster")
	ErrStillUp   = errors.New("the node is up")
)

// readyPoll is how often Revive looks whether the node is ready.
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
	// Ready says whether the node does what it is there for.
	Ready() bool
	// CloseClients returns when the clients of a node that is drained have been sent away.
	CloseClients()
	// HandOverMasters moves the masters on this node to synchronised mirrors elsewhere, as far as there are any.
	HandOverMasters(context.Context)
}

// Maintenance does what operators ask of the node Self. Its methods may be called from any goroutine.
type Maintenance struct {
	Self     string
	Metadata Metadata
	Group    Group
	Node     Node
	Disk     Disk
}

// Forget takes a node that is not up out of the cluster, and out of every queue: those that waited for it are given to another copy
// at once (state.ForgetNode). Errors: ErrNotMember, ErrStillUp, proposer.ErrNotUp (of this node), or what the metadata said.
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
			return err // not found: the leader has tidied up already
		}
	}
	return nil
}

// OnlyCopies are the queues that no other node has a copy of: Forget deletes them.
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

// Drain puts this node into maintenance (upgrades.md): clients are sent away and kept away, masters that have a synchronised mirror
// elsewhere are handed over, and no new mirrors come. It returns when the masters are gone. AfterRestart says how long it lasts.
func (m *Maintenance) Drain(ctx context.Context) error {
	if _, err := m.Metadata.Propose(ctx, &state.SetDraining{Node: m.Self, On: true}); err != nil {
		return err
	}
	m.Node.CloseClients()
	m.Node.HandOverMasters(ctx)
	m.Metadata.AwaitEverywhere(ctx) // who looks at another node next finds the masters moved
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
