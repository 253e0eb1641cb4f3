package adopt

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
)

// This file checks that the old cluster's listings are complete, because an adoption treats whatever RabbitMQ does not list as deleted. If
// a node is down and the other nodes have restarted, RabbitMQ shows that node's queues only in the listing of totals, and their bindings
// nowhere. When the node starts, it is listed as running first; its queues appear later, and their bindings last.

// member is a node of the old cluster, as the HTTP API lists it.
type member struct {
	Name    string
	Running bool
}

func (o rabbitSide) members(ctx context.Context) (all []member, err error) {
	err = o.get(ctx, "nodes?disable_stats=true&columns=name,running", &all)
	return all, err
}

// downNodes names the members that do not run.
func (o rabbitSide) downNodes(ctx context.Context) ([]string, error) {
	all, err := o.members(ctx)
	return filterMap(all, func(n member) (string, bool) { return n.Name, !n.Running }), err
}

// unreadyNodes names the nodes, sorted, on which the virtual host does not run. It fails while a node is starting or
// stopping.
func (o rabbitSide) unreadyNodes(ctx context.Context) (unready []string, _ error) {
	var vhost struct {
		States any `json:"cluster_state"` // an empty object is written as a list
	}
	if err := o.get(ctx, "vhosts/"+url.PathEscape(o.vhost)+"?disable_stats=true&columns=cluster_state", &vhost); err != nil {
		return nil, err
	}
	states, _ := vhost.States.(map[string]any)
	all, err := o.members(ctx)
	for _, n := range all {
		if n.Running && vhost.States != nil && states[n.Name] == nil {
			return nil, fmt.Errorf("node %s of the old cluster is starting or stopping, so not all bindings may be listed; wait until it has done so", n.Name)
		}
		if states[n.Name] != "running" {
			unready = append(unready, n.Name)
		}
	}
	slices.Sort(unready)
	return unready, err
}

// checkListingComplete fails if a topology may lack queues or bindings of the nodes that were unready before it was listed.
func (o rabbitSide) checkListingComplete(ctx context.Context, t topology, unready []string) error {
	if len(unready) == 0 {
		return nil
	}
	type stated struct {
		queue
		State string
	}
	var all []stated
	if err := o.get(ctx, "queues/"+url.PathEscape(o.vhost)+"?disable_stats=true&enable_queue_totals=true&"+queueColumns+",state", &all); err != nil {
		return err
	}
	// A queue's binding to the default exchange, whose name is empty, shows that the listing includes the queue's bindings.
	listed := map[string]bool{}
	for _, b := range t.Bindings {
		listed[b.Destination] = listed[b.Destination] || b.Source == ""
	}
	hidden := filterMap(all, func(q stated) (string, bool) {
		return q.Name, q.movesOrIsCopied() && q.State == "down" && !listed[q.Name]
	})
	if len(hidden) > 0 {
		return fmt.Errorf("the old cluster does not show the bindings of these queues until their node is up; "+
			"start that node, or remove it with forget_cluster_node: %s", listNames(hidden))
	}
	now, err := o.unreadyNodes(ctx)
	if err == nil && !slices.Equal(now, unready) {
		return errors.New("a node of the old cluster has started or stopped while its bindings were listed; try again")
	}
	return err
}

// errNodesUnreachable reports nodes of the old cluster whose messages cannot be counted. With RabbitMQ's default settings, a node that is cut off
// goes on confirming messages, but looks to the others as if it were down.
var errNodesUnreachable = errors.New("these nodes of the old cluster are down or cut off, and messages that only they hold are not counted")

// checkAllNodesRun fails with errNodesUnreachable unless every member runs.
func (o rabbitSide) checkAllNodesRun(ctx context.Context) error {
	down, err := o.downNodes(ctx)
	if len(down) > 0 {
		return fmt.Errorf("%w: %s. Start them, or empty them and remove them with forget_cluster_node", errNodesUnreachable, listNames(down))
	}
	return err
}
