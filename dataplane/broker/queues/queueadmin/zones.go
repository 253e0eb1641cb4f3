package queueadmin

import (
	"context"
	"fmt"
	"slices"

	"warren/metadata/placement"
	"warren/metadata/state"
)

// This file spreads a queue's copies over the availability zones, so that the queue survives the loss of a zone. Messages travel from copy
// to copy along a ring, so it also orders the ring to cross zone boundaries as seldom as possible.

// nodes returns the nodes as package placement needs them. Nodes that are silent or stopping do not count as up.
func (m *Masters) nodes() (nodes []placement.Node) {
	m.metadata.View(func(s *state.State) { nodes = s.Placement() })
	unavailableNodes := m.unavailableNodes()
	for i, n := range nodes {
		nodes[i].Up = n.Up && !slices.Contains(unavailableNodes, n.Name)
	}
	return nodes
}

// complete reports whether every member of a queue is up and synchronised. Only then may a member be moved or taken out.
func complete(q *state.Queue) bool {
	return q.Status == state.QueueRunning && !slices.ContainsFunc(q.Members, func(m state.Member) bool { return !m.Synchronised || m.Leaving })
}

// repairZones moves the mirrors of a queue until its copies are spread over the zones. It then has mirrors leave and rejoin one at
// a time, so that the ring visits each zone once. It stops if the queue cannot spare such a mirror.
func (m *Masters) repairZones(ctx context.Context, q *state.Queue) error {
	for range q.Members { // at most one move for each member
		from, to, misplaced := q.ZoneRebalanceMove(m.nodes())
		if !misplaced {
			break
		}
		err := m.moveMirror(ctx, q, from, to)
		known := false
		q, known = m.record(q.ID)
		if err != nil || !known {
			return err
		}
	}
	// The ring is ordered by age, so a mirror gets another place by leaving the view and joining again. MirrorsToReorder names the mirrors that
	// should do so.
	for _, node := range q.MirrorsToReorder(m.nodes()) {
		mirror, _ := q.Member(node)
		if !complete(q) || !m.canSpare(q, node) {
			return nil
		}
		leave := &state.LeaveOutMirror{Queue: q.ID, Epoch: q.Epoch, Node: node, JoinIndex: mirror.JoinIndex}
		if _, err := m.metadata.Propose(ctx, leave); err != nil {
			return fmt.Errorf("give %s another place in the ring of %s: %w", node, nameOf(q), err)
		}
		err := m.synchroniseByID(ctx, q.ID)
		known := false
		q, known = m.record(q.ID)
		if err != nil || !known {
			return err
		}
	}
	return nil
}

// moveMirror replaces the mirror on the node from by one on the node to, and returns when the new copy is synchronised.
func (m *Masters) moveMirror(ctx context.Context, q *state.Queue, from, to string) error {
	if _, err := m.metadata.Propose(ctx, &state.MoveMirror{Queue: q.ID, From: from, To: to}); err != nil {
		return fmt.Errorf("give %s a copy of %s: %w", to, nameOf(q), err)
	}
	return m.synchroniseByID(ctx, q.ID)
}

// synchroniseByID calls Synchronise with the current metadata of a queue. It does nothing if the queue was deleted.
func (m *Masters) synchroniseByID(ctx context.Context, id uint64) error {
	if q, known := m.record(id); known {
		return m.Synchronise(ctx, q)
	}
	return nil
}
