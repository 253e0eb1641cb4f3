package queueadmin

import (
	"context"
	"fmt"

	"warren/metadata/state"
)

// Plan says what the promotion of one member of a queue that is down would mean.
type Plan struct {
	Queue       uint64
	Epoch       uint64
	Node        string
	Incarnation uint64
	LastMaster  string
	// Vouched says that the member was synchronised when the queue went down, so its promotion loses no confirmed message.
	Vouched bool
	// Messages is how many messages the member's copy holds, or -1 if its node did not answer.
	Messages int
}

// PlanPromotion chooses a member of a queue that is down, and describes what its promotion to master would mean, without changing anything.
// The member's node must be up. If node is empty, it prefers a member that is known to have all confirmed messages, then the one with most
// messages, then the oldest. The error says in one sentence why there is no such member.
func (m *Masters) PlanPromotion(ctx context.Context, q *state.Queue, node string) (Plan, error) {
	if q.Status != state.QueueDown {
		return Plan{}, fmt.Errorf("%s is running on %s: use 'transfer' to move its master", nameOf(q), q.Master)
	}
	if _, ok := q.Member(node); node != "" && !ok {
		return Plan{}, fmt.Errorf("%s has no copy on %s", nameOf(q), node)
	}
	var best Plan
	for _, member := range q.Members {
		otherWanted := node != "" && member.Node != node
		// A member of a queue that is down is joining if its node is up. A JoinIndex of 0 means that its copy was never part of the queue.
		if member.State != state.MemberJoining || member.JoinIndex == 0 || otherWanted {
			continue
		}
		p := Plan{
			Queue: q.ID, Epoch: q.Epoch, Node: member.Node, Incarnation: member.Incarnation, LastMaster: q.Master,
			Vouched:  q.Vouches(member.Node),
			Messages: m.messages(ctx, member.Node, q.ID),
		}
		safer := p.Vouched && !best.Vouched
		fuller := p.Vouched == best.Vouched && p.Messages > best.Messages
		if best.Node == "" || safer || fuller {
			best = p
		}
	}
	switch {
	case best.Node != "":
		return best, nil
	case node != "":
		return best, fmt.Errorf("%s on %s cannot be promoted: the node is not up, or its copy was never part of the queue", nameOf(q), node)
	}
	return best, fmt.Errorf("%s has no copy on a node that is up", nameOf(q))
}

// messages asks a node how many messages its copy of a queue holds; -1 if it does not say.
func (m *Masters) messages(ctx context.Context, node string, queue uint64) int {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	held, err := m.copies.Messages(ctx, node, queue)
	if err != nil {
		m.log.Warn("node did not return the number of messages in its copy of a queue", "peer", node, "queue", queue, "error", err)
		return -1
	}
	return held
}

// Promote carries out a plan. An outdated plan is refused.
func (m *Masters) Promote(ctx context.Context, p Plan) error {
	_, err := m.metadata.Propose(ctx, &state.PromoteMirror{Queue: p.Queue, Epoch: p.Epoch, Node: p.Node, Incarnation: p.Incarnation})
	if err != nil {
		return fmt.Errorf("promote the copy on %s: %w", p.Node, err)
	}
	m.log.Warn("operator promoted a copy of a queue that was down", "queue", p.Queue, "peer", p.Node, "epoch", p.Epoch+1,
		"vouched", p.Vouched, "messages", p.Messages)
	return nil
}
