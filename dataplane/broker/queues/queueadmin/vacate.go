package queueadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"warren/metadata/base/retry"
	"warren/metadata/placement"
	"warren/metadata/state"
)

// vacatedAtOnce is how many queues of a node are copied to other nodes at a time.
const vacatedAtOnce = 32

// Vacate prepares the removal of a node that has no masters. Each mirror on it is replaced by one on a node that stays, if the policy
// leaves that choice to the cluster and such a node exists. Vacate returns when the copies on the remaining nodes are complete. It returns
// an *UnsafeError if a copy cannot be completed because its node is away. leaving lists all nodes that are being removed.
func (m *Masters) Vacate(ctx context.Context, node string, leaving []string) error {
	var queues []*state.Queue
	m.metadata.View(func(s *state.State) { queues = s.Queues() })
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(vacatedAtOnce)
	for _, q := range queues {
		if _, member := q.Member(node); member && q.Mirrored() {
			group.Go(func() error { return m.vacateQueue(ctx, q.ID, node, append([]string{node}, leaving...)) })
		}
	}
	return group.Wait()
}

// vacateQueue does the work of Vacate for one queue. It synchronises the members that stay, moves the mirror on node to a successor if
// there is one, and repeats both until nothing is left to do. Then it checks that enough complete copies remain.
func (m *Masters) vacateQueue(ctx context.Context, id uint64, node string, leaving []string) error {
	for {
		q, known := m.record(id)
		if !known || q.Status != state.QueueRunning {
			return nil // the forecast of the node's removal reports what this queue loses
		}
		var err error
		if len(m.catchingUp(q, leaving...)) > 0 {
			err = m.Synchronise(ctx, q)
		} else if to, ok := m.replacementNode(q, node, leaving); ok {
			_, err = m.metadata.Propose(ctx, &state.MoveMirror{Queue: id, From: node, To: to})
		} else {
			return m.checkSuccessors(q, node, leaving)
		}
		if !retry.Sleep(ctx, movePoll) || !m.metadata.Up() {
			return fmt.Errorf("copy %s to the nodes that stay: %w", nameOf(q), errors.Join(err, ctx.Err()))
		}
	}
}

// checkSuccessors returns an *UnsafeError if the queue would have too few complete copies without its synchronised copy on node.
// Under ha-mode exactly it needs as many as the policy wants of the remaining nodes, and otherwise at most two.
func (m *Masters) checkSuccessors(q *state.Queue, node string, leaving []string) error {
	if own, _ := q.Member(node); !own.Synchronised {
		return nil
	}
	unavailableNodes := m.unavailableNodes()
	var complete []string
	for _, member := range q.Members {
		if member.Synchronised && member.Node != node && !slices.Contains(unavailableNodes, member.Node) {
			complete = append(complete, member.Node)
		}
	}
	// A node that leaves later counts for as long as it has a complete copy.
	left := slices.DeleteFunc(slices.Clone(m.ForecastInputFor().Nodes), func(n *state.Node) bool {
		return slices.Contains(leaving, n.Name) && !slices.Contains(complete, n.Name)
	})
	needed := q.CopiesWanted(left)
	if mode, _, _ := q.Effective.Placement(); mode != placement.ModeExactly {
		needed = min(needed, 2) // No node replaces the copy, so it only matters whether a mirror is left.
	}
	if len(complete) >= needed {
		return nil
	}
	return &UnsafeError{fmt.Sprintf("%s would have %d of %d complete copies without the one on %s, because a node that "+
		"should hold another is down or in maintenance; bring that node back or forget it, or use --force",
		nameOf(q), len(complete), needed, node)}
}

// replacementNode chooses the node that is to take the place of the queue's mirror on node. ok is false if the policy is not ha-mode
// exactly, if node has no mirror in the view or only a temporary one, if a mirror is being moved already, or if no node is free.
func (m *Masters) replacementNode(q *state.Queue, node string, leaving []string) (to string, ok bool) {
	mode, _, _ := q.Effective.Placement()
	member, has := q.Member(node)
	moving := slices.ContainsFunc(q.Members, func(m state.Member) bool { return m.Leaving })
	if mode != placement.ModeExactly || !has || member.State != state.MemberUp || q.Master == node || member.Temporary || moving {
		return "", false
	}
	nodes := m.nodes()
	for i, n := range nodes {
		nodes[i].Draining = n.Draining || slices.Contains(leaving, n.Name)
	}
	return q.ReplacementNode(nodes)
}
