package health

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// A node of an earlier version makes no forecast. These take from its listings what can be told from there.

// majorityCosts says what the stop of a node of an earlier version, which does not count votes itself, would cost the
// cluster as a whole.
func majorityCosts(ctx context.Context, node admin.Node) ([]string, error) {
	cluster, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
	if err != nil {
		return nil, err
	}
	var outlook forecast.Cluster
	for _, n := range cluster.Nodes {
		status := state.NodeDown
		for _, known := range []state.NodeStatus{state.NodeRunning, state.NodeDraining, state.NodeStopped} {
			if n.Status == known.String() {
				status = known
			}
		}
		outlook.Nodes = append(outlook.Nodes, &state.Node{Name: n.Name, Status: status, Witness: n.Witness})
		if n.Voter {
			outlook.Voters = append(outlook.Voters, n.Name)
		}
	}
	for _, unreachable := range cluster.Unreachable {
		outlook.Silent = append(outlook.Silent, unreachable.Node)
	}
	return forecast.Of(outlook, forecast.Stop(cluster.Node)).ClusterCosts(), nil
}

// eachQueue lists the queues of all virtual hosts, without their figures.
func eachQueue(ctx context.Context, node admin.Node, row func(info.Queue)) error {
	vhosts, err := admin.ListVHosts.All(ctx, node, admin.None{})
	for _, v := range vhosts {
		if err := admin.ListQueues.Each(ctx, node, admin.QueueQuery{VHost: v.Name}, func(q info.Queue) error { row(q); return nil }); err != nil {
			return err
		}
	}
	return err
}

// addRefusing adds the classic queues that the node's stop would take below their ha-min-in-sync.
func addRefusing(ctx context.Context, node admin.Node, to *admin.Critical) error {
	cluster, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
	if err != nil {
		return err
	}
	here := func(p info.PID) bool { return p.Node == cluster.Node }
	return eachQueue(ctx, node, func(q info.Queue) {
		name := admin.QueueName{VHost: q.VHost, Name: q.Name}
		counts := q.Node == cluster.Node || slices.ContainsFunc(q.InSync, here)
		if q.Type != "classic" || q.MinCopies < 2 || !counts || q.SynchronisedCopies > q.MinCopies || slices.Contains(to.Queues, name) {
			return
		}
		to.Refusing = append(to.Refusing, make([]bool, len(to.Queues)-len(to.Refusing))...)
		to.Queues, to.Refusing = append(to.Queues, name), append(to.Refusing, true)
		to.Costs = append(slices.Clip(to.Costs), fmt.Sprintf("queue '%s' in vhost '%s' would be below its ha-min-in-sync", q.Name, q.VHost))
	})
}

// AwaitedBy names the replicated queues that are down and had their master on a node. Only that node may have all their
// messages.
func AwaitedBy(ctx context.Context, node admin.Node, gone string) (names []admin.QueueName, _ error) {
	err := eachQueue(ctx, node, func(q info.Queue) {
		if q.State == "down" && q.Node == gone && (q.Mirrored || q.MinCopies > 1) {
			names = append(names, admin.QueueName{VHost: q.VHost, Name: q.Name})
		}
	})
	return names, err
}
