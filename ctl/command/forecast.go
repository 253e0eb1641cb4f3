package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// This file has the checks and warnings of commands that take nodes or queue copies out of service. They rely on a forecast: a node's
// prediction of what the cluster would lose if a plan, such as stopping a node, were carried out. Each loss is a clause in its Costs.

func joinClauses(costs []string) string { return strings.Join(costs, ", and ") }

func (c *call) warnOfUnchecked(unchecked []string) {
	if len(unchecked) > 0 {
		c.warn("not checked: " + joinClauses(unchecked))
	}
}

// drain puts the node into maintenance, and warns of the consequences. It never refuses, because a drain removes no copy and is also the
// first step of stopping a whole cluster.
func drain(ctx context.Context, c *call, node Client) error {
	status, err := admin.Status.Ask(ctx, node, admin.None{})
	if err != nil {
		return err
	}
	self := []string{status.Name}
	before, _ := admin.Forecast.Ask(ctx, node, admin.Plan{Drain: self}) // if the node is in trouble, Drain reports it
	if err := admin.Drain.Do(ctx, node, admin.None{}); err != nil {
		return err
	}
	if before.NoService {
		c.warn("no other node serves the clients of this one; 'warren doctor' says why, and what puts one back into service")
	}
	// The masters that a stop would still have to move are those that the drain has left on the node.
	after, err := c.askForecast(ctx, node, admin.Plan{Stop: self})
	if left := after.Move; len(left.Queues) > 0 {
		c.warn(fmt.Sprintf("%s keeps %d of its masters, such as that of '%s' in vhost '%s': %s",
			status.Name, left.Count, left.Queues[0].Name, left.Queues[0].VHost, whyMasterStayed(ctx, node, left.Queues[0].VHost, left.Queues[0].Name)))
	}
	if len(after.Costs) > 0 {
		c.warn("if " + status.Name + " is stopped now, " + joinClauses(after.Costs))
	}
	return err
}

// whyMasterStayed asks a queue why a drain has not moved its master.
func whyMasterStayed(ctx context.Context, node Client, vhost, name string) string {
	switch q := queueWithFigures(ctx, node, vhost, name); {
	case q.EndsWithMove:
		return info.EndsWithMoveText + ", and so will a stop"
	case q.MoveAbandoned != "":
		return q.MoveAbandoned + "; run drain again"
	}
	return "no synchronised mirror on a node in service has taken over in time; run drain again, or see 'rabbitmqctl why'"
}

// peerTimeout is how long another member may take to give a forecast.
const peerTimeout = 8 * time.Second

// checkReset refuses to reset a stopped node that has the last complete copy of a replicated queue. A stopped node's metadata may be
// outdated, so the other members are asked until one answers. The request, ClaimRemoval, forecasts the node's removal and also registers
// it, so that a concurrent removal counts this node as gone. joins names the node whose cluster it will join, if any.
func checkReset(ctx context.Context, c *call, node Client, joins string) error {
	cluster, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(cluster.Nodes, func(n info.Node) bool { return n.Name == joins }) {
		return nil // the node stays in its cluster
	}
	var late error
	for _, member := range cluster.Nodes {
		if member.Name == cluster.Node {
			continue
		}
		var outcome admin.StopOutcome
		var kept []info.DeletedObject
		asking, cancel := context.WithTimeout(ctx, peerTimeout)
		err := c.on(asking, member, func(ctx context.Context, _ *call, peer Client) (err error) {
			kept, _ = admin.ListKeptOnlyOn.All(ctx, peer, []string{cluster.Node}) // only for a warning
			outcome, err = admin.ClaimRemoval.Ask(ctx, peer, admin.ObjectName{Name: cluster.Node})
			return err
		})
		timedOut := asking.Err() != nil
		cancel()
		switch {
		case err != nil && timedOut: // that member might still carry out the removal
			late = errorf(exitUnavailable, "cannot tell whether %s has the last complete copies of queues: %s did not answer in time. "+
				"Try again, or use reset --force", cluster.Node, member.Name)
			continue
		case err != nil:
			continue
		case len(outcome.Replicated) > 0: // the costs to messages of queues with several copies
			return errorf(exitUnavailable, "node %s has the last complete copies of queues: without it, %s. Run start_app and use "+
				"retire_nodes, or use reset --force", cluster.Node, joinClauses(outcome.Replicated))
		case len(outcome.Costs) > 0:
			c.warn("without " + cluster.Node + ", " + joinClauses(outcome.Costs))
		}
		c.warnOfKeptOnlyOn(kept, cluster.Node)
		return nil
	}
	return late // if no member answers, the reset itself is refused
}

// reportFailovers names the queues that may lack messages of a node that was forgotten. lose has the first few of the queues that the
// forecast expects to lose messages, and their total number.
func (c *call) reportFailovers(lose admin.QueueGroup, node string) {
	for _, q := range lose.Queues {
		if q.To != "" {
			c.warn(fmt.Sprintf("queue '%s' in vhost '%s' continues with its copy on %s, which may lack confirmed messages that %s had. "+
				"If another node that is away has those messages, start it; 'rabbitmqctl why' says whether the queue expects any", q.Name, q.VHost, q.To, node))
		}
	}
	if more := lose.Count - len(lose.Queues); more > 0 {
		c.warn(fmt.Sprintf("%d more queues may have lost messages; 'warren doctor' lists them", more))
	}
}

// askForecast asks for a forecast, and warns of what the forecast has to assume.
func (c *call) askForecast(ctx context.Context, node admin.Node, plan admin.Plan) (admin.StopOutcome, error) {
	outcome, err := admin.Forecast.Ask(ctx, node, plan)
	c.warnOfUnchecked(outcome.Unchecked)
	return outcome, err
}
