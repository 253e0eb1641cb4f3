package command

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/locate"
	"warren/ctl/monitor/doctor"
	"warren/dataplane/base/info"
)

const retireLimit = 10 * time.Minute

func retireNodesCommand() command {
	return command{
		name: "retire_nodes", tools: []string{toolCtl}, group: "Cluster",
		summary: "Moves the queues off running nodes, takes the nodes out of the cluster and empties them",
		usage:   "<node> [<node> ...] [--discard-transient] [--discard-expired] [--discard-deleted] [--allow-overflow] [--force] [--dry-run] [--timeout <timeout>]",
		details: []string{
			"<node>", "node to retire, other than --node; skipped if it has already left",
			"--discard-transient", "accept that exclusive queues, and transient ones that cannot move, lose their messages",
			"--discard-expired", discardExpiredHelp,
			"--discard-deleted", discardDeletedHelp,
			"--allow-overflow", allowOverflowHelp,
			"--dry-run", "refuses and warns as the command would, and changes nothing",
		},
		flags: []flag{
			{"discard-transient", 0, flagBool}, {"discard-expired", 0, flagBool}, {"discard-deleted", 0, flagBool}, {"allow-overflow", 0, flagBool},
		},
		guides:  []string{"clustering"},
		least:   1,
		most:    anyNumber,
		limit:   retireLimit,
		running: true,
		dryRun:  true,
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			return retirement{call: c, staying: node}.run(ctx)
		}),
	}
}

// retirement is one run of retire_nodes, which moves the queues off running nodes and then removes those nodes from the cluster. It retires
// one node at a time, so that a queue with copies on several of them always keeps a copy. staying is the connection to a node that remains,
// and leaving names the nodes to retire.
type retirement struct {
	*call
	staying Client
	leaving []string
	// remainingHosts are the remaining nodes that can host queues.
	remainingHosts []string
}

// run makes all checks before it changes anything, and then retires the nodes one after the other.
func (r retirement) run(ctx context.Context) error {
	nodes, err := r.members(ctx)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if err := r.check(ctx, n); err != nil {
			return err
		}
		r.leaving = append(r.leaving, n.Name)
	}
	lost, err := r.checkKept(ctx)
	if err != nil {
		return err
	}
	r.warnOfKeptOnlyOn(lost, r.leaving...)
	if err := r.warnOfAutoDeletions(ctx); err != nil {
		return err
	}
	if err := r.checkConsumers(ctx); err != nil {
		return err
	}
	outcome, err := r.askForecast(ctx, r.staying, admin.Plan{Remove: r.leaving})
	if err != nil {
		return err
	}
	if err := r.accept(strings.Join(r.leaving, " and "), outcome.UnavoidableCosts); err != nil { // UnavoidableCosts is the harm that moving copies cannot avoid
		return err
	}
	if err := r.checkTransient(ctx); err != nil {
		return err
	}
	for i, n := range nodes {
		if r.set["dry-run"] {
			err = r.message("Node " + n.Name + " can be taken out of the cluster. Nothing was changed")
		} else if err = r.message("Taking node " + n.Name + " out of the cluster ..."); err == nil {
			err = r.retire(ctx, n, r.leaving[i:])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// accept refuses a retirement that has costs, which are the losses that a forecast predicts. With --force, it only warns.
func (r retirement) accept(nodes string, costs []string) error {
	switch {
	case len(costs) == 0:
		return nil
	case r.set["force"]:
		r.warn("without " + nodes + ", " + joinClauses(costs))
		return nil
	}
	return errorf(exitUnavailable, "cannot retire %s: %s. 'warren doctor' lists what to fix first; --force goes on regardless",
		nodes, joinClauses(costs))
}

// members returns the nodes on the command line that are in the cluster. It also fills r.remainingHosts from the other nodes.
func (r *retirement) members(ctx context.Context) (nodes []info.Node, err error) {
	cluster, err := admin.ClusterStatus.Ask(ctx, r.staying, admin.None{})
	if err != nil {
		return nil, err
	}
	for _, arg := range r.args {
		name, err := locate.NodeName(arg, r.env.Hostname)
		if err != nil {
			return nil, err
		}
		if name == cluster.Node {
			return nil, errorf(exitUsage, "%s cannot retire itself; ask a node that stays, with --node", name)
		}
		named := func(n info.Node) bool { return n.Name == name }
		if slices.ContainsFunc(nodes, named) { // named twice
			continue
		}
		if i := slices.IndexFunc(cluster.Nodes, named); i >= 0 {
			nodes = append(nodes, cluster.Nodes[i])
			cluster.Nodes = slices.Delete(cluster.Nodes, i, i+1)
		} else if err := r.message("Node " + name + " is not in the cluster"); err != nil {
			return nil, err
		}
	}
	for _, n := range cluster.Nodes {
		if n.Status == "running" && !n.Witness {
			r.remainingHosts = append(r.remainingHosts, n.Name)
		}
	}
	return nodes, nil
}

// on runs a step against another node. Each step gets a new connection, because stop_app closes a node's connections.
func (c *call) on(ctx context.Context, n info.Node, step func(context.Context, *call, Client) error) error {
	there := *c
	there.node, there.assumedNode, there.conn, there.text = n.Name, "", nil, map[string]string{"address": n.Address}
	for name, value := range c.text {
		if name != "address" {
			there.text[name] = value
		}
	}
	node, err := there.client(ctx)
	if err != nil {
		return err
	}
	defer node.Close()
	// Verify the node's name, because the step may erase whichever node is at that address.
	if s, err := admin.Status.Ask(ctx, node, admin.None{}); err != nil {
		return err
	} else if s.Name != n.Name {
		return &wrongNodeError{n.Address, s.Name}
	}
	return step(ctx, &there, node)
}

// queues returns the queues of all virtual hosts, with their statistics if figures is set.
func (r retirement) queues(ctx context.Context, figures bool) (all []info.Queue, err error) {
	vhosts, err := admin.ListVHosts.All(ctx, r.staying, admin.ObjectName{})
	if err != nil {
		return nil, err
	}
	for _, v := range vhosts {
		queues, err := admin.ListQueues.All(ctx, r.staying, admin.QueueQuery{VHost: v.Name, Figures: figures})
		if err != nil {
			return nil, err
		}
		all = append(all, queues...)
	}
	return all, nil
}

// masters returns the queues that have their master on a node and would survive its restart. It fails if any such queue of the cluster is
// down, because that queue may need the node's copy to recover.
func (r retirement) masters(ctx context.Context, node string) (on []info.Queue, err error) {
	queues, err := r.queues(ctx, false)
	if err != nil {
		return nil, err
	}
	for _, q := range queues {
		switch {
		// tempMovePolicy is the operator policy by which this command mirrors a transient queue only to move it.
		case q.Exclusive, !q.Durable && (!q.Mirrored || q.OperatorPolicy == tempMovePolicy):
		case q.State == "down":
			return nil, errorf(exitUnavailable, "cannot retire %s while queue '%s' in vhost '%s' is down; 'rabbitmqctl why' says what it needs",
				node, q.Name, q.VHost)
		case q.Node == node:
			on = append(on, q)
		}
	}
	return on, nil
}

// check refuses, before anything is changed, a node that has queues without a mirror or quarantined messages, or that is not running.
func (r retirement) check(ctx context.Context, n info.Node) error {
	queues, err := r.masters(ctx, n.Name)
	if err != nil {
		return err
	}
	if alone := slices.DeleteFunc(queues, func(q info.Queue) bool { return len(q.Mirrors) > 0 }); len(alone) > 0 {
		return errorf(exitUnavailable, "cannot retire %s: it has queues without a mirror (%d), such as '%s' in vhost '%s'; "+
			"start the nodes of their mirrors, give quorum queues and streams another member, delete them, or mirror them by a policy%s",
			n.Name, len(alone), alone[0].Name, alone[0].VHost, r.mirroringAdvice(alone[0]))
	}
	return r.on(ctx, n, func(ctx context.Context, there *call, node Client) error {
		if !n.Running() { // a node cannot be asked after stop_app
			return errorf(exitUnavailable, "cannot retire %s: it is %s; start it with 'rabbitmqctl start_app' first", n.Name, n.Status)
		}
		r.warnOfRemovedMessages(ctx, n.Name, node)
		return r.checkQuarantine(ctx, there, node)
	})
}

// mirroringAdvice returns the end of the advice to mirror a queue by a policy. If the queue has an operator policy, it advises extending that
// one, because a second would displace it and its limits.
func (r retirement) mirroringAdvice(q info.Queue) string {
	const keys = `"ha-mode":"exactly","ha-params":2`
	if q.OperatorPolicy != "" {
		return fmt.Sprintf(", such as by adding %s to its operator policy '%s'", keys, q.OperatorPolicy)
	}
	return ", such as: " + doctor.Command("rabbitmqctl", r.node, "set_operator_policy", "-p", q.VHost, "--apply-to", "queues", "mirror-"+q.Name,
		"^"+regexp.QuoteMeta(q.Name)+"$", "{"+keys+"}")
}

// retire takes one node out of the cluster. If a step fails, it prints how to continue with the nodes in left, or how to put the node back
// into service.
func (r retirement) retire(ctx context.Context, n info.Node, left []string) error {
	steps := []func(context.Context, *call, Client) error{
		r.checkQuarantine, r.moveMasters, r.moveTransient, r.moveMirrors, r.checkUnmoved, stopApp, r.empty,
	}
	for _, step := range steps {
		if err := r.on(ctx, n, step); err != nil {
			again := append([]string{"retire_nodes"}, left...)
			for _, option := range []string{"discard-transient", "discard-expired", "discard-deleted", "allow-overflow", "force"} {
				if r.set[option] {
					again = append(again, "--"+option)
				}
			}
			print(r.env.Stderr, fmt.Sprintf("Node %s keeps its data, and may be out of service. If its application is stopped, run: %s\n"+
				"Then go on with: %s\nOr put it back into service with: %s\n", n.Name, doctor.Command("rabbitmqctl", n.Name, "start_app"),
				doctor.Command("rabbitmqctl", r.node, again...), doctor.Command("rabbitmq-upgrade", n.Name, "revive")))
			return err
		}
	}
	return nil
}

// moveMasters drains the node, and waits until it has no masters. It starts the synchronisation of mirrors that would otherwise wait for
// sync_queue.
func (r retirement) moveMasters(ctx context.Context, there *call, node Client) error {
	// left are the queues whose masters are still on the node. backlogs are the auto-delete queues among them that stay because a move
	// would delete their messages.
	var left, backlogs []info.Queue
	err := waitFor(ctx, func() (bool, error) {
		if err := admin.Drain.Do(ctx, node, admin.None{}); err != nil {
			return false, err
		}
		if err := admin.MarkRetiring.Do(ctx, node, admin.None{}); err != nil { // keeps the node in maintenance over a restart
			return false, err
		}
		queues, err := r.masters(ctx, there.node)
		if err != nil {
			return false, err
		}
		left = queues
		var kept []info.Queue
		for _, q := range left {
			switch {
			// A drain leaves an auto-delete queue in place despite a synchronised mirror, if the move would delete the queue.
			case len(q.InSync) > 0:
				keepsBacklog, moving := r.moveAutoDeleteMaster(ctx, node, q)
				if err = errors.Join(err, moving); keepsBacklog {
					kept = append(kept, q)
				}
			case len(q.Mirrors) > 0:
				err = errors.Join(err, admin.SyncQueue.Do(ctx, r.staying, admin.ObjectName{VHost: q.VHost, Name: q.Name}))
			}
		}
		if ctx.Err() == nil { // a round that was cut short has an incomplete result
			backlogs = kept
		}
		return len(left) == 0, err
	})
	if errors.Is(err, context.DeadlineExceeded) && len(backlogs) > 0 {
		return errorf(exitUnavailable, "time is up, and queue '%s' in vhost '%s' still has messages: %s. Let the queue get empty, or accept "+
			"the loss with --force", backlogs[0].Name, backlogs[0].VHost, info.EndsWithMoveText)
	}
	if errors.Is(err, context.DeadlineExceeded) && len(left) > 0 && len(left[0].InSync) == 0 {
		return errorf(exitUnavailable, "time is up, and queue '%s' in vhost '%s' has no synchronised mirror that could take over from %s; "+
			"'rabbitmqctl why' says where its policy allows one", left[0].Name, left[0].VHost, there.node)
	}
	if err != nil && len(left) > 0 {
		return errorf(exitUnavailable, "move queue '%s' in vhost '%s' off %s: %v", left[0].Name, left[0].VHost, there.node, err)
	}
	return err
}

// moveMirrors waits until the node's mirrors are replaced by complete copies on the remaining nodes. The node has no masters by then.
func (r retirement) moveMirrors(ctx context.Context, there *call, _ Client) error {
	if !r.set["force"] {
		err := admin.Vacate.Do(ctx, r.staying, admin.VacateRequest{Node: there.node, Leaving: r.leaving})
		switch {
		case errors.Is(err, context.DeadlineExceeded) || admin.CodeOf(err) == admin.CodeTimeout:
			return errorf(exitTempFail, "time is up, and the copies that take the place of those on %s are not complete yet; "+
				"they go on being filled", there.node)
		case err != nil:
			return err
		}
	}
	outcome, err := r.checkRemoval(ctx, there.node)
	if alone := outcome.Alone; err == nil && len(alone.Queues) > 0 {
		r.warn(fmt.Sprintf("without %s, %d of its queues have no synchronised mirror, such as '%s' in vhost '%s'. The loss of "+
			"one disk then loses their messages; 'rabbitmqctl why' says where their policies allow copies",
			there.node, alone.Count, alone.Queues[0].Name, alone.Queues[0].VHost))
	}
	return err
}

// checkRemoval checks again what removing the node would cost, since other nodes may have failed while the copies were being filled.
func (r retirement) checkRemoval(ctx context.Context, node string) (admin.StopOutcome, error) {
	outcome, err := r.askForecast(ctx, r.staying, admin.Plan{Remove: []string{node}})
	if err != nil {
		return outcome, err
	}
	// Unsafe is the predicted harm, except to queues that are neither durable nor replicated.
	return outcome, r.accept(node, outcome.Unsafe)
}

// empty resets the stopped node, which removes it from the cluster and erases its data. It first checks the queues again, because another
// node's failure may have made this node a master again.
func (r retirement) empty(ctx context.Context, there *call, node Client) error {
	err := waitFor(ctx, func() (bool, error) {
		cluster, err := admin.ClusterStatus.Ask(ctx, r.staying, admin.None{})
		return !slices.ContainsFunc(cluster.Nodes, func(n info.Node) bool { return n.Name == there.node && n.Running() }), err
	})
	if err != nil {
		return err
	}
	left, err := r.masters(ctx, there.node)
	if err != nil {
		return err
	}
	if len(left) > 0 {
		return fmt.Errorf("queue '%s' in vhost '%s' has its master on %s again", left[0].Name, left[0].VHost, there.node)
	}
	if _, err := r.checkRemoval(ctx, there.node); err != nil {
		return err
	}
	return admin.Reset.Do(ctx, node, admin.ResetQuery{})
}
