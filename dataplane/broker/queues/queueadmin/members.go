package queueadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// AddMember gives a node a copy of a quorum queue or stream. The error says in one sentence what stands in the way.
func (m *Masters) AddMember(ctx context.Context, q *state.Queue, node string) error {
	_, err := m.metadata.Propose(ctx, &state.AddMember{Queue: q.ID, Node: node})
	return err
}

// UnsafeError is the refusal to remove a copy that its queue still needs.
type UnsafeError struct{ Text string }

// Error implements error.
func (e *UnsafeError) Error() string { return e.Text }

// answerTime is how long before a request's deadline a wait ends, so that there is time to tell the caller what was awaited.
const answerTime = time.Second

// DeleteMember removes a node's copy of a quorum queue or stream. A master on that node is first moved to a synchronised member. Unless
// force is set, it waits until the members that are catching up are complete, and refuses with an *UnsafeError if the queue would lose its
// majority. The doubtful nodes count as failed in that check.
func (m *Masters) DeleteMember(ctx context.Context, q *state.Queue, node string, force bool, doubtful ...string) error {
	for {
		now, known := m.record(q.ID)
		if !known {
			now = q // the queue is gone, so the metadata will refuse the command
		}
		command := &state.DeleteMember{Queue: q.ID, Node: node}
		if !force {
			var err error
			if now, err = m.awaitRemovable(ctx, now, node, doubtful); err != nil {
				return err
			}
			command.View = now.ViewVersion // The command fails if another operator removes another member meanwhile.
		}
		if err := m.moveMasterOff(ctx, now, node); err != nil {
			return err
		}
		if _, err := m.metadata.Propose(ctx, command); !errors.Is(err, state.ErrStale) {
			return err
		}
		if !retry.Sleep(ctx, syncPoll) {
			return ctx.Err()
		}
	}
}

// moveMasterOff moves the master of q to a synchronised member if it is on node. It fails if no other member is synchronised.
func (m *Masters) moveMasterOff(ctx context.Context, q *state.Queue, node string) error {
	if q.Status != state.QueueRunning || q.Master != node || len(q.Members) == 1 {
		return nil
	}
	_, synchronised := q.Mirrors()
	if len(synchronised) == 0 {
		return fmt.Errorf("node %s has the only complete copy of %s; wait until another member is synchronised", node, nameOf(q))
	}
	return m.Transfer(ctx, q, synchronised[0])
}

// awaitRemovable waits until the other members of a queue have caught up, and returns the queue's current metadata if it can then do without
// its member on node. Otherwise, or shortly before ctx's deadline, it returns an *UnsafeError. The doubtful nodes count as failed.
func (m *Masters) awaitRemovable(ctx context.Context, q *state.Queue, node string, doubtful []string) (*state.Queue, error) {
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-answerTime))
		defer cancel()
	}
	var awaited []string // the members that were catching up in the previous round
	for {
		leaving, _ := q.Member(node)
		behind := m.catchingUp(q, node)
		// Removing an incomplete copy takes no complete one away, so there is nothing to wait for.
		if !leaving.Synchronised {
			break
		}
		for _, name := range awaited {
			if member, has := q.Member(name); has && !member.Synchronised && !slices.Contains(behind, name) {
				return nil, &UnsafeError{fmt.Sprintf("%s keeps its member on %s, because node %s has gone before its copy "+
					"was complete; bring that node back, or use --force", nameOf(q), node, name)}
			}
		}
		awaited = behind
		if len(behind) == 0 {
			break
		}
		if !retry.Sleep(ctx, syncPoll) {
			return nil, &UnsafeError{fmt.Sprintf("%s keeps its member on %s, because the copy on %s is not complete yet; "+
				"try again later, or use --force", nameOf(q), node, strings.Join(behind, " and "))}
		}
		now, known := m.record(q.ID)
		if !known {
			return q, nil
		}
		q = now
	}
	// The forecast predicts the queue's fate without the member. Silent lists the nodes that it treats as failed.
	outlook := m.ForecastInputFor(q)
	outlook.Silent = append(outlook.Silent, doubtful...)
	outcome := forecast.Simulate(outlook, forecast.DeleteMember(q.ID, node))
	if costs := outcome.Only(forecast.QueueOutcome.IsHarmed).Costs(); len(costs) > 0 {
		return nil, &UnsafeError{fmt.Sprintf("without its member on %s, %s; bring back or delete the members that are down first, "+
			"or use --force", node, strings.Join(costs, ", and "))}
	}
	return q, nil
}

// catchingUp returns the members of a queue whose nodes answer and whose copies are not complete, apart from those in except.
func (m *Masters) catchingUp(q *state.Queue, except ...string) (nodes []string) {
	if q.Status != state.QueueRunning {
		return nil
	}
	except = slices.Concat(except, m.unavailableNodes())
	for _, member := range q.Members {
		if !member.Synchronised && member.State != state.MemberAway && !slices.Contains(except, member.Node) {
			nodes = append(nodes, member.Node)
		}
	}
	return nodes
}
