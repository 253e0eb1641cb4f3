package masters

import (
	"context"
	"fmt"
	"slices"

	"warren/metadata/state"
)

// AddMember gives a node a copy of a quorum queue or stream. The error says in one sentence what stands in the way.
func (m *Masters) AddMember(ctx context.Context, q *state.Queue, node string) error {
	_, err := m.metadata.Propose(ctx, &state.AddMember{Queue: q.ID, Node: node})
	return err
}

// DeleteMember takes a node's copy of a quorum queue or stream away. A master there is moved to a synchronised member first.
func (m *Masters) DeleteMember(ctx context.Context, q *state.Queue, node string) error {
	if now, ok := m.record(q.ID); ok && now.Status == state.QueueRunning && now.Master == node && len(now.Members) > 1 {
		_, synchronised := now.Mirrors()
		if len(synchronised) == 0 {
			return fmt.Errorf("node %s has the only complete copy of %s; wait until another member is synchronised", node, nameOf(q))
		}
		if err := m.Transfer(ctx, now, synchronised[0]); err != nil {
			return err
		}
	}
	_, err := m.metadata.Propose(ctx, &state.DeleteMember{Queue: q.ID, Node: node})
	return err
}

// QuorumCritical are the quorum queues and streams that need this node for their majority, or have none although it is a member. alone: the
// cluster has no other node for queues, so the question means nothing.
func (m *Masters) QuorumCritical() (queues []*state.Queue, alone bool) {
	m.metadata.View(func(s *state.State) {
		if alone = !slices.ContainsFunc(s.Nodes(), func(n *state.Node) bool { return n.Name != m.self && !n.Witness }); alone {
			return
		}
		for _, q := range s.Queues() {
			if quorumCritical(q, m.self) {
				queues = append(queues, q)
			}
		}
	})
	return queues, alone
}

func quorumCritical(q *state.Queue, node string) bool {
	member, has := q.Member(node)
	if !has || !q.DeclaredType().ByMajority() {
		return false
	}
	majority, left := q.MinCopies(), q.SynchronisedCopies()
	if q.Type != q.DeclaredType() { // it will need one as soon as the cluster has types
		majority = len(q.Members)/2 + 1
	}
	if member.Synchronised {
		left--
	}
	return left < majority
}
