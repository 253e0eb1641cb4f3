package server

import (
	"context"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// This file keeps the removal of a node from destroying the last complete copy of a replicated queue. Suppose a queue has copies on A and
// B, and operators remove both nodes at once: each removal alone looks safe. So a removal is first claimed, which marks its node as
// departing in the metadata, and the later claim counts the earlier one's node as gone.

// claimRemoval marks a node as departing, and forecasts the effect of its removal. Removals that began earlier count as done, because two
// concurrent removals would otherwise each rely on the other node's copy. The mark is cleared again if the removal would lose messages of
// replicated queues.
func (a forecaster) claimRemoval(ctx context.Context, t admin.ObjectName) (admin.StopOutcome, error) {
	if err := a.n.CatchUp(ctx); err != nil {
		return admin.StopOutcome{}, refusal(err)
	}
	if !a.hasNode(t.Name) {
		return admin.StopOutcome{}, admin.Errorf(admin.CodeNotFound, "%s", t.Name)
	}
	if err := a.markDeparting(ctx, t.Name, true); err != nil {
		return admin.StopOutcome{}, err
	}
	// The nodes' reports complete what the metadata say of the cluster.
	outlook := a.prober.Survey(ctx).Complete(a.n.Masters.ForecastInput(), t.Name)
	earlier := departingBefore(outlook.Nodes, t.Name)
	var steps []forecast.Step
	for _, node := range append(earlier, t.Name) {
		steps = append(steps, forecast.Remove(node))
	}
	outcome := forecast.Simulate(outlook, steps...).Only(func(f forecast.QueueOutcome) bool {
		_, member := f.Before.Member(t.Name)
		return member
	})
	out := stopOutcome(outcome, nil)
	if len(out.Replicated) == 0 { // no replicated queue would lose messages
		return out, nil
	}
	if len(earlier) > 0 {
		out.Replicated[len(out.Replicated)-1] += " (the removal of " + strings.Join(earlier, " and ") + " has begun before)"
	}
	return out, a.markDeparting(ctx, t.Name, false)
}

// departingBefore returns the nodes whose removal began before that of the named node. Departing is the Raft index at which a removal
// began, or 0.
func departingBefore(nodes []*state.Node, name string) (earlier []string) {
	var own uint64
	if i := slices.IndexFunc(nodes, func(n *state.Node) bool { return n.Name == name }); i >= 0 {
		own = nodes[i].Departing
	}
	for _, n := range nodes {
		if n.Name != name && n.Departing != 0 && (own == 0 || n.Departing < own) {
			earlier = append(earlier, n.Name)
		}
	}
	return earlier
}

// checkRemoval refuses to forget a node that has the last complete copy of a replicated queue. A queue that is meant to have only one copy
// is deleted with its node, as in RabbitMQ.
func (a forecaster) checkRemoval(ctx context.Context, node string) error {
	if err := a.n.CatchUp(ctx); err != nil {
		return refusal(err)
	}
	if !slices.ContainsFunc(a.n.Masters.ForecastInputFor().Nodes, func(n *state.Node) bool { return n.Name == node && !n.Status.Up() }) {
		return nil // Forget refuses a node that is up, and an unknown node has no copies
	}
	outcome, err := a.claimRemoval(ctx, admin.ObjectName{Name: node})
	if err != nil || len(outcome.Replicated) == 0 {
		return err
	}
	return admin.Errorf(admin.CodeUnsafe, "node %s has the last complete copies of queues: without it, %s. Start the node and use "+
		"retire_nodes, or use --force if its disk is lost", node, strings.Join(outcome.Replicated, ", and "))
}
