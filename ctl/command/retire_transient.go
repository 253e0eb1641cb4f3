package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/doctor"
	"warren/dataplane/base/info"
)

// This file has the part of retire_nodes that saves transient queues without a mirror, which would otherwise vanish with their node. It
// moves them with a temporary operator policy, named tempMovePolicy, that places them on another node. The user's policy stays in effect
// meanwhile, and so do the keys of the queue's own operator policy.
const (
	tempMovePolicy = "retire_nodes"
	// queuesPerMovePolicy is the number of queues per policy, which keeps its pattern short. The groups go to the remaining nodes in turn.
	queuesPerMovePolicy = 50
	// clearingLimit is how long clearing the policy may take, also when the command's time is up.
	clearingLimit = 10 * time.Second
	// discardAfter is how long a group of queues may take to move if the operator has accepted their loss. It is never more than
	// half of the command's remaining time.
	discardAfter = time.Minute
)

// unmirroredTransient returns the transient queues without a mirror on the given nodes, split into those that the command can move and those that
// will be deleted.
func (r retirement) unmirroredTransient(ctx context.Context, nodes ...string) (moved, deleted []info.Queue, err error) {
	queues, err := r.queues(ctx, true) // with their statistics
	for _, q := range queues {
		switch {
		case q.Exclusive || q.Durable || !slices.Contains(nodes, q.Node):
		case q.Mirrored && q.OperatorPolicy != tempMovePolicy: // mirrored, and not merely by a move in progress
		case r.whyUnmovable(q) != "":
			deleted = append(deleted, q)
		default:
			moved = append(moved, q)
		}
	}
	return moved, deleted, err
}

// whyUnmovable says why a transient queue without a mirror cannot be moved, or is empty if the queue can be.
func (r retirement) whyUnmovable(q info.Queue) string {
	switch {
	case q.EndsWithMove:
		return "a move would cancel its consumers, which deletes the queue"
	case len(r.remainingHosts) == 0:
		return "no node that stays can take queues"
	}
	return ""
}

func (r retirement) discardsTransient() bool { return r.set["discard-transient"] || r.set["force"] }

// checkTransient refuses to delete transient queues that have messages or consumers, and warns of all that are deleted.
func (r retirement) checkTransient(ctx context.Context) error {
	_, deleted, err := r.unmirroredTransient(ctx, r.leaving...)
	if err != nil {
		return err
	}
	var inUse []info.Queue
	var messages uint64
	for _, q := range deleted {
		switch {
		case r.discardsTransient():
		case !q.Known:
			return errorf(exitTempFail, "cannot retire %s: it does not say how many messages queue '%s' in vhost '%s' has; try again", q.Node, q.Name, q.VHost)
		case q.Messages > 0 || (q.Consumers > 0 && !q.AutoDelete): // such a queue would fill while its consumers reconnect
			inUse, messages = append(inUse, q), messages+q.Messages
		}
	}
	if len(inUse) > 0 {
		return errorf(exitUnavailable, "cannot retire %s: it would delete the messages (%d, and those still to come) of transient queues that "+
			"cannot move (%d), such as '%s' in vhost '%s', because %s. Remove that cause, let the queues get empty, or accept the loss with "+
			"--discard-transient", inUse[0].Node, messages, len(inUse), inUse[0].Name, inUse[0].VHost, r.whyUnmovable(inUse[0]))
	}
	for _, q := range deleted[:min(len(deleted), maxShownSubjects)] {
		r.warn(fmt.Sprintf("queue '%s' in vhost '%s' is transient and not mirrored, so it is deleted with its messages when %s leaves",
			q.Name, q.VHost, q.Node))
	}
	if more := len(deleted) - maxShownSubjects; more > 0 {
		r.warn(fmt.Sprintf("%d more transient queues are deleted", more))
	}
	return nil
}

// moveTransient returns when the transient queues that can move have left a node. If the operator has accepted their loss,
// a move that fails does not stop the command.
func (r retirement) moveTransient(ctx context.Context, there *call, _ Client) (err error) {
	defer func() { err = errors.Join(err, r.clearMovingPolicies(ctx)) }()
	for turn := 0; ; turn++ {
		queues, _, err := r.unmirroredTransient(ctx, there.node)
		if err != nil || len(queues) == 0 {
			return err
		}
		left, first := len(queues), queues[0]
		// One policy can move only queues of one virtual host that have the same operator policy. The others get a later turn.
		queues = slices.DeleteFunc(queues, func(q info.Queue) bool { return q.VHost != first.VHost || q.OperatorPolicy != first.OperatorPolicy })
		err = r.moveByPolicy(ctx, queues[:min(len(queues), queuesPerMovePolicy)], r.remainingHosts[turn%len(r.remainingHosts)])
		switch {
		case err == nil:
		case errors.Is(ctx.Err(), context.Canceled):
			return errorf(exitUnavailable, "interrupted while moving transient queue '%s' in vhost '%s' off %s", first.Name, first.VHost, there.node)
		case r.discardsTransient() && ctx.Err() == nil:
			r.warn(fmt.Sprintf("up to %d transient queues, such as '%s' in vhost '%s', are deleted with their messages when %s leaves: %v",
				left, first.Name, first.VHost, there.node, err))
			return nil
		default:
			return errorf(exitUnavailable, "move transient queue '%s' in vhost '%s' off %s: %v; --discard-transient deletes queues that fail to move",
				first.Name, first.VHost, there.node, err)
		}
	}
}

// buildMovePolicy returns the operator policy that moves queues to a node. The queues have the same virtual host and operator
// policy. A queue obeys only one operator policy, so the new one repeats the keys of the one that it displaces.
func (r retirement) buildMovePolicy(ctx context.Context, queues []info.Queue, to string) (info.Policy, error) {
	var names []string
	for _, q := range queues {
		names = append(names, regexp.QuoteMeta(q.Name))
	}
	moving := info.Policy{
		VHost: queues[0].VHost, Name: tempMovePolicy, Pattern: "^(" + strings.Join(names, "|") + ")$", ApplyTo: "queues", Priority: math.MaxInt32,
	}
	keys := map[string]json.RawMessage{}
	err := admin.ListOperatorPolicies.Each(ctx, r.staying, admin.ObjectName{VHost: moving.VHost}, func(displaced info.Policy) error {
		if displaced.Name != queues[0].OperatorPolicy {
			return nil
		}
		return displaced.Definition.Read(&keys)
	})
	if err != nil {
		return moving, err
	}
	keys["ha-mode"], keys["ha-sync-mode"] = json.RawMessage(`"nodes"`), json.RawMessage(`"automatic"`)
	keys["ha-params"], _ = json.Marshal([]string{to})
	definition, err := json.Marshal(keys)
	moving.Definition = info.JSON(definition)
	return moving, err
}

// moveByPolicy moves queues that have the same virtual host, node and operator policy.
func (r retirement) moveByPolicy(ctx context.Context, queues []info.Queue, to string) error {
	vhost, from := queues[0].VHost, queues[0].Node
	moving, err := r.buildMovePolicy(ctx, queues, to)
	if err != nil {
		return err
	}
	if err := admin.SetOperatorPolicy.Do(ctx, r.staying, moving); err != nil {
		return err
	}
	began, patience := time.Now(), discardAfter
	if deadline, limited := ctx.Deadline(); limited {
		patience = min(patience, time.Until(deadline)/2)
	}
	return waitFor(ctx, func() (bool, error) {
		if r.discardsTransient() && time.Since(began) > patience {
			return false, fmt.Errorf("the move to %s has taken more than %s", to, admin.FormatDuration(patience))
		}
		now, err := admin.ListQueues.All(ctx, r.staying, admin.QueueQuery{VHost: vhost})
		waits := func(q info.Queue) bool {
			return q.Node == from && slices.ContainsFunc(queues, func(moved info.Queue) bool { return moved.Name == q.Name })
		}
		return !slices.ContainsFunc(now, waits), err
	})
}

// clearMovingPolicies removes the temporary policies, including any left by an earlier command that was killed. It opens a new connection,
// because an interrupted request closes the command's connection.
func (r retirement) clearMovingPolicies(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), clearingLimit)
	defer cancel()
	node, err := r.env.Dial(ctx, r.target())
	if err == nil {
		defer node.Close()
		err = clearOperatorPolicies(ctx, node, tempMovePolicy)
	}
	if err != nil {
		r.warn("a temporary operator policy may be left, which keeps queues on one node. In each virtual host that has it, run: " +
			doctor.Command("rabbitmqctl", r.node, "clear_operator_policy", "-p", "VHOST", tempMovePolicy))
	}
	return err
}

// clearOperatorPolicies clears the operator policy of a name in all virtual hosts that have it.
func clearOperatorPolicies(ctx context.Context, node Client, name string) error {
	vhosts, err := admin.ListVHosts.All(ctx, node, admin.ObjectName{})
	for _, v := range vhosts {
		policies, listing := admin.ListOperatorPolicies.All(ctx, node, admin.ObjectName{VHost: v.Name})
		err = errors.Join(err, listing)
		if slices.ContainsFunc(policies, func(p info.Policy) bool { return p.Name == name }) {
			err = errors.Join(err, admin.ClearOperatorPolicy.Do(ctx, node, admin.ObjectName{VHost: v.Name, Name: name}))
		}
	}
	return err
}
