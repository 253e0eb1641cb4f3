package masters

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"warren/metadata/placement"
	"warren/metadata/state"
)

// vacatedAtOnce is how many queues of a node are copied to their successors at a time.
const vacatedAtOnce = 32

// Vacate prepares the removal of a node that has no masters. Each mirror on it gives its place to a node that stays, if
// the policy leaves that choice to the cluster and there is one. Vacate returns when the copies on the nodes that stay
// are complete. leaving are all nodes that are being removed.
func (m *Masters) Vacate(ctx context.Context, node string, leaving []string) error {
	var queues []*state.Queue
	m.metadata.View(func(s *state.State) { queues = s.Queues() })
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(vacatedAtOnce)
	for _, q := range queues {
		if _, member := q.Member(node); member && q.Mirrored() {
			group.Go(func() error { return m.vacate(ctx, q.ID, node, append([]string{node}, leaving...)) })
		}
	}
	return group.Wait()
}

func (m *Masters) vacate(ctx context.Context, id uint64, node string, leaving []string) error {
	for {
		q, known := m.record(id)
		if !known || q.Status != state.QueueRunning {
			return nil // the forecast of the removal says what that costs
		}
		var err error
		if len(m.catchingUp(q, leaving...)) > 0 {
			err = m.Synchronise(ctx, q)
		} else if to, ok := m.successor(q, node, leaving); ok {
			_, err = m.metadata.Propose(ctx, &state.MoveMirror{Queue: id, From: node, To: to})
		} else {
			return nil
		}
		if errors.Is(err, state.ErrFeature) {
			return nil // the copy is replaced after the removal
		}
		if !pause(ctx, movePoll) || !m.metadata.Up() {
			return fmt.Errorf("copy %s to the nodes that stay: %w", nameOf(q), errors.Join(err, ctx.Err()))
		}
	}
}

// successor is the node that is to take the place of a queue's mirror; ok is false if there is none, or it has.
func (m *Masters) successor(q *state.Queue, node string, leaving []string) (to string, ok bool) {
	mode, _, _ := q.Effective.Placement()
	member, has := q.Member(node)
	moving := slices.ContainsFunc(q.Members, func(m state.Member) bool { return m.Leaving })
	if mode != placement.ModeExactly || !has || member.State != state.MemberUp || q.Master == node || moving {
		return "", false
	}
	nodes := m.nodes()
	for i, n := range nodes {
		nodes[i].Draining = n.Draining || slices.Contains(leaving, n.Name)
	}
	return q.NewHome(nodes)
}
