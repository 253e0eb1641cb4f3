package health

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// The questions that a node of an older release does not know, with what its other answers tell instead.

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
		err := admin.ListQueues.Each(ctx, node, admin.QueueQuery{VHost: v.Name}, func(q info.Queue) error {
			row(q)
			return nil
		})
		if err != nil {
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
		if q.Type != "classic" || q.MinCopies < 2 || !counts || q.SynchronisedCopies > q.MinCopies ||
			slices.Contains(to.Queues, name) {
			return
		}
		to.Refusing = append(to.Refusing, make([]bool, len(to.Queues)-len(to.Refusing))...)
		to.Queues, to.Refusing = append(to.Queues, name), append(to.Refusing, true)
		to.Costs = append(slices.Clip(to.Costs),
			fmt.Sprintf("queue '%s' in vhost '%s' would be below its ha-min-in-sync", q.Name, q.VHost))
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

// askCritical asks what forbids a stop, and completes the answer of a node that makes no forecast.
func askCritical(
	ctx context.Context, node admin.Node, request admin.Query[admin.None, admin.Critical],
) (admin.Critical, error) {
	critical, err := request.Ask(ctx, node, admin.None{})
	if request == admin.QuorumCritical && admin.CodeOf(err) == admin.CodeUnsupported {
		critical, err = admin.Critical{}, nil // a node of an earlier version: no queue needs a majority yet
	}
	if err == nil && !critical.Alone && !critical.Counted {
		critical.Cluster, err = majorityCosts(ctx, node)
		critical.Costs = critical.Cluster
		critical.Unchecked = []string{"the disks of the other nodes, the links between them and " +
			"whether they take clients, since this node runs an older version"}
		if err == nil && request == admin.CriticalQueues {
			err = addRefusing(ctx, node, &critical)
		}
	}
	return critical, err
}

// Refusals asks a node why it turns clients away. Of one that does not know the question, the status has to do.
func Refusals(ctx context.Context, node admin.Node) ([]admin.Refusal, error) {
	all, err := admin.Refusals.All(ctx, node, admin.None{})
	if admin.CodeOf(err) != admin.CodeUnsupported {
		return all, err
	}
	s, err := admin.Status.Ask(ctx, node, admin.None{})
	return RefusalsOfState(s), err
}

// InService asks a node whether a load balancer should send it clients. An older version fails for any refusal.
func InService(ctx context.Context, node admin.Node) (admin.Service, error) {
	s, err := admin.InService.Ask(ctx, node, admin.None{})
	if admin.CodeOf(err) == admin.CodeUnsupported {
		s.Refusals, err = Refusals(ctx, node)
		s.InService = len(s.Refusals) == 0
	}
	return s, err
}

// untriedDisks names in a clause the members whose releases make no test write.
func (s Survey) untriedDisks() []string {
	var nodes []string
	for _, n := range s.Nodes {
		if s.Reports[n.Name].Sections[admin.ReportDisk].Unsupported {
			nodes = append(nodes, n.Name)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	of := strings.Join(nodes, " and of ")
	return []string{"whether the disk of " + of + " takes writes, which an older version cannot say"}
}
