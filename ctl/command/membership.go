package command

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/locate"
)

// Commands that change which nodes make up the cluster.

// membershipCommands are those of this file, in the order of the help.
func membershipCommands() []command {
	return []command{
		withForceFlag(resetCommand(false)), startAppCommand(), stopAppCommand(),
		changeNodeTypeCommand(), forceBootCommand(), resetCommand(true), withForceFlag(forgetNodeCommand()), joinClusterCommand(),
		renameNodeCommand(), withForceFlag(retireNodesCommand()), updateNodesCommand(),
	}
}

// stoppedState is the State of a node whose application is stopped.
const stoppedState = "stopped"

// requireStopped fails unless the node was stopped with stop_app. As in RabbitMQ's tools, it runs before the command's banner is printed.
func requireStopped(ctx context.Context, c *call) error {
	node, err := c.client(ctx)
	if err != nil {
		return err
	}
	status, err := admin.Status.Ask(ctx, node, admin.None{})
	if err != nil {
		return err
	}
	if status.State != stoppedState {
		return &usageError{status: exitUsage, state: true, text: "this command requires the 'rabbit' app to be stopped on the " +
			"target node. Stop it with 'rabbitmqctl stop_app'."}
	}
	return nil
}

// awaitStatus polls the node until its status satisfies fits. It reconnects each time, because stop_app and start_app close the node's
// connections.
func awaitStatus(ctx context.Context, c *call, fits func(admin.NodeStatus) bool) error {
	return waitFor(ctx, func() (bool, error) {
		node, err := c.env.Dial(ctx, c.target())
		if err != nil {
			return false, nil // the node's listener is briefly closed
		}
		defer node.Close()
		status, err := admin.Status.Ask(ctx, node, admin.None{})
		return err == nil && fits(status), nil
	})
}

func stopAppCommand() command {
	return command{
		name: "stop_app", tools: []string{toolCtl}, group: "Nodes",
		summary: "Stops the broker, but not its process; start_app starts it again",
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Stopping rabbit application on node %s ...", c.node)}
		},
		run: withClient(stopApp),
	}
}

func stopApp(ctx context.Context, c *call, node Client) error {
	status, err := admin.Status.Ask(ctx, node, admin.None{})
	if err != nil || status.State == stoppedState {
		return err
	}
	if err := askToChangeState(ctx, node, admin.StopApp); err != nil {
		return err
	}
	return awaitStatus(ctx, c, func(s admin.NodeStatus) bool { return s.State == stoppedState })
}

func startAppCommand() command {
	return command{
		name: "start_app", tools: []string{toolCtl}, group: "Nodes",
		summary: "Starts the broker again after stop_app",
		banner:  func(c *call) []string { return []string{fmt.Sprintf("Starting node %s ...", c.node)} },
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			if err := askToChangeState(ctx, node, admin.StartApp); err != nil {
				return err
			}
			return awaitStatus(ctx, c, func(s admin.NodeStatus) bool { return s.Running })
		}),
	}
}

func resetCommand(force bool) command {
	cmd := command{
		name: "reset", tools: []string{toolCtl}, group: "Nodes",
		summary: "Removes a stopped node from its cluster and deletes all its data, except quarantined messages",
		guides:  []string{"clustering"},
		require: requireStopped,
		banner:  func(c *call) []string { return []string{fmt.Sprintf("Resetting node %s ...", c.node)} },
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			if !force && !c.set["force"] {
				if err := checkReset(ctx, c, node, ""); err != nil {
					return err
				}
			}
			err := admin.Reset.Do(ctx, node, admin.ResetQuery{Force: force})
			if admin.CodeOf(err) == admin.CodeUnreachable {
				return errorf(exitUnavailable, "cannot remove %s from its cluster: no other member can be reached, "+
					"or the others have no majority: %s\n"+
					"This node may have the last complete copies of queues, and a vote without which the others cannot go on. "+
					"Run start_app here, start the other nodes, and use retire_nodes.\n"+
					"Use force_reset only if the other nodes have a majority without this one, or are given up too: it deletes "+
					"this node's messages unchecked. Then run forget_cluster_node on another member", c.node, admin.TextOf(err))
			}
			return err
		}),
	}
	if force {
		cmd.name, cmd.group, cmd.summary = "force_reset", "Cluster", "Deletes all data of a stopped node, except quarantined messages, without telling its cluster"
		cmd.banner = func(c *call) []string { return []string{fmt.Sprintf("Forcefully resetting node %s ...", c.node)} }
	}
	return cmd
}

// badNodeType returns the error for a node type other than disc or ram.
func badNodeType() error {
	return &usageError{status: exitDataErr, text: "Bad argument: The node type must be either disc or ram."}
}

// ramNodeNotice is the message for a request for a RAM node. RabbitMQ's RAM nodes also keep their messages on disk, so scripts lose nothing.
const ramNodeNotice = "The node type has no effect: every node keeps the metadata on its disk"

func joinClusterCommand() command {
	return command{
		name: "join_cluster", tools: []string{toolCtl}, group: "Cluster",
		summary: "Adds a stopped node to the cluster of another node",
		usage:   "[--disc|--ram] <existing_cluster_member>",
		details: []string{
			"<existing_cluster_member>", "a running member of that cluster",
			"--disc", "the only node type: every node keeps its metadata on disk",
			"--ram", "accepted for old scripts; the node keeps its metadata on disk anyway",
		},
		guides: []string{"clustering", "cluster-formation"},
		flags:  []flag{{"disc", 0, flagBool}, {"ram", 0, flagBool}},
		least:  1,
		most:   1,
		check: func(c *call) error {
			if c.set["disc"] && c.set["ram"] {
				return badNodeType()
			}
			return nil
		},
		require: requireStopped,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Clustering node %s with %s", c.node, c.args[0])}
		},
		run: withClient(joinCluster),
	}
}

func joinCluster(ctx context.Context, c *call, node Client) error {
	if c.set["ram"] {
		c.warn(ramNodeNotice)
	}
	target, err := locate.NodeName(c.args[0], c.env.Hostname)
	if err != nil {
		return err
	}
	if err := checkReset(ctx, c, node, target); err != nil {
		return err
	}
	err = admin.JoinCluster.Do(ctx, node, admin.ObjectName{Name: target})
	switch admin.CodeOf(err) {
	case admin.CodeAlreadyExists:
		return c.message(admin.TextOf(err))
	case admin.CodeRefused:
		return errorf(exitSoftware, "%s", admin.TextOf(err))
	case admin.CodeUnreachable:
		return &unreachableError{Node: target, Reasons: strings.Split(admin.TextOf(err), "\n"), Err: err}
	}
	return err
}

func forgetNodeCommand() command {
	return command{
		name: "forget_cluster_node", tools: []string{toolCtl}, group: "Cluster",
		summary: "Removes a stopped or lost node from the cluster",
		usage:   "[--offline] <existing_cluster_member_node>",
		details: []string{
			"--offline", "not supported; if the other nodes are lost for good, use 'warren recover'",
		},
		guides: []string{"clustering", "cluster-formation"},
		flags:  []flag{{"offline", 0, flagBool}},
		least:  1,
		most:   1,
		require: func(ctx context.Context, c *call) error {
			if !c.set["offline"] {
				return c.requireRunning(ctx)
			}
			return requireOffline(ctx, c)
		},
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Removing node %s from the cluster", c.args[0])}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			target, err := locate.NodeName(c.args[0], c.env.Hostname)
			if err != nil {
				return err
			}
			only, _ := admin.OnlyCopies.Ask(ctx, node, admin.ObjectName{Name: target}) // only for warnings; ForgetNode reports any error
			cost, _ := admin.Forecast.Ask(ctx, node, admin.Plan{Remove: []string{target}})
			kept, _ := admin.ListKeptOnlyOn.All(ctx, node, []string{target})
			err = admin.ForgetNode.Do(ctx, node, admin.Removal{Name: target, Force: c.set["force"]})
			switch admin.CodeOf(err) {
			case admin.CodeNotFound:
				return errorf(exitUnavailable, "{:not_a_cluster_node, 'The node selected is not in the cluster.'}")
			case admin.CodeInUse:
				return errorf(exitUnavailable, "RabbitMQ on node %[1]s must be stopped with 'rabbitmqctl -n %[1]s stop_app' before it can be removed", target)
			}
			if err == nil {
				c.reportFailovers(cost.Lose, target)
				c.warnOfKeptOnlyOn(kept, target)
				for _, q := range only {
					print(c.env.Stderr, fmt.Sprintf("Deleted queue '%s' in vhost '%s': its only copy was on %s\n", q.Name, q.VHost, target))
				}
			}
			return err
		}),
	}
}

// requireOffline always refuses forget_cluster_node --offline, with which RabbitMQ edits the files of a node that is not running. Warren
// has "warren recover" for that.
func requireOffline(ctx context.Context, c *call) error {
	node, err := c.client(ctx)
	if err == nil {
		_, err = admin.Status.Ask(ctx, node, admin.None{})
	}
	if err == nil {
		return &usageError{status: exitUsage, state: true, text: "this command requires the target node to be stopped."}
	}
	return errorf(exitUnavailable, "%s is not supported on a stopped node. If the others are lost for good, "+
		"make this node a cluster of its own with 'warren recover'; it forgets them", c.command.name)
}

func changeNodeTypeCommand() command {
	return command{
		name: "change_cluster_node_type", tools: []string{toolCtl}, group: "Cluster",
		summary: "Does nothing: every node keeps its metadata on disk",
		usage:   "<disc | ram>",
		details: []string{"<disc | ram>", "New node type"},
		guides:  []string{"clustering"},
		least:   1,
		most:    1,
		check: func(c *call) error {
			if t := c.args[0]; t != "disc" && t != "disk" && t != "ram" {
				return badNodeType()
			}
			return nil
		},
		require: requireStopped,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Turning %s into a %s node", c.node, c.args[0])}
		},
		run: func(_ context.Context, c *call) error {
			if c.args[0] == "ram" {
				return c.value(ramNodeNotice)
			}
			return c.value("Node type is already disc")
		},
	}
}

func forceBootCommand() command {
	return command{
		name: "force_boot", tools: []string{toolCtl}, group: "Cluster",
		summary: "Not supported: a node starts only with a majority; see 'warren recover'",
		guides:  []string{"clustering"},
		run: func(ctx context.Context, c *call) error {
			err := requireStopped(ctx, c)
			if _, ok := errors.AsType[*usageError](err); ok {
				return err
			}
			return errorf(exitUnavailable, "A node cannot start without a majority: changes that the other nodes have made would be lost. "+
				"If they are lost for good, stop this node and run 'warren recover'")
		},
	}
}

func renameNodeCommand() command {
	return command{
		name: "rename_cluster_node", tools: []string{toolCtl}, group: "Cluster",
		summary: "Not supported: explains how to replace a node by one with another name",
		usage:   "<oldnode1> <newnode1> [oldnode2] [newnode2] ...",
		details: []string{"<oldnode>", "Original node name", "<newnode>", "New node name"},
		guides:  []string{"clustering"},
		least:   2,
		most:    anyNumber,
		run: func(ctx context.Context, c *call) error {
			node, err := c.client(ctx)
			if err == nil {
				_, err = admin.Status.Ask(ctx, node, admin.None{})
			}
			if err == nil {
				return &usageError{status: exitUsage, state: true, text: "this command requires the target node to be stopped."}
			}
			return errorf(exitUnavailable, "A node cannot be renamed: the others know its votes and its copies of queues by its name. "+
				"Let a node of the new name join, and then run forget_cluster_node for the old one")
		},
	}
}

func updateNodesCommand() command {
	return command{
		name: "update_cluster_nodes", tools: []string{toolCtl}, group: "Cluster",
		summary: "Does nothing: members find each other through the shared metadata",
		usage:   "<seed_node>",
		details: []string{"<seed_node>", "a member of the cluster"},
		guides:  []string{"clustering"},
		least:   1,
		most:    1,
		require: requireStopped,
		run: func(_ context.Context, c *call) error {
			return c.value("Nothing to be done: a node learns who the members are from the others when it starts")
		},
	}
}
