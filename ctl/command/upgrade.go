package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/admin/locate"
	"warren/dataplane/base/network/webhost"
)

// This file has the commands for maintenance, rolling upgrades and feature flags, and the command shutdown.

// upgradeCommands are those of this file, in the order of the help.
func upgradeCommands() []command {
	return []command{
		shutdownCommand(), waitCommand(),
		awaitQuorumCommand(), awaitMirrorCommand(), awaitSafeStopCommand(), drainCommand(), postUpgradeCommand(), reviveCommand(),
		mirrorCriticalCommand(), quorumCriticalCommand(),
		enableFeatureCommand(), listFeaturesCommand(),
	}
}

const awaitMirrorLimit = 120 * time.Second

func drainCommand() command {
	return command{
		name: "drain", tools: []string{toolUpgrade}, group: "Upgrade",
		summary: "Puts the node into maintenance: moves its masters away and closes its clients, until revive or a restart",
		guides:  []string{"upgrade"},
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Will put node %s into maintenance mode. The node will no longer serve any client traffic!", c.node)}
		},
		run: withClient(drain),
	}
}

func reviveCommand() command {
	return command{
		name: "revive", tools: []string{toolUpgrade}, group: "Upgrade",
		summary: "Takes the node out of maintenance, and opens its listeners",
		guides:  []string{"upgrade"},
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Will put node %s back into regular operating mode. "+
				"The node will again serve client traffic and host primary queue replicas.", c.node)}
		},
		run: withClient(func(ctx context.Context, _ *call, node Client) error { return admin.Revive.Do(ctx, node, admin.None{}) }),
	}
}

func postUpgradeCommand() command {
	return command{
		name: "post_upgrade", tools: []string{toolUpgrade}, group: "Upgrade",
		summary: "Runs post-upgrade tasks",
		guides:  []string{"upgrade"},
		running: true,
		banner: func(*call) []string {
			return []string{"Executing post upgrade tasks...", "Rebalancing queue masters..."}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			counts, err := admin.Rebalance.All(ctx, node, admin.RebalanceRequest{})
			if err != nil {
				return err
			}
			c.warnOfUnmovedMasters(counts)
			if c.format == format.FormatJSON {
				return c.printJSON(mastersDocument(c.node, counts, "Number of quorum queues"))
			}
			for _, n := range counts {
				print(c.env.Stdout, fmt.Sprintf("[{\"Node name\", :%s}, {\"Number of quorum queues\", %d}, {\"Number of replicated classic queues\", %d}]\n",
					n.Node, n.Quorum, n.Masters-n.Quorum))
			}
			return nil
		}),
	}
}

func awaitMirrorCommand() command {
	return command{
		name: "await_online_synchronized_mirror", tools: []string{toolUpgrade}, group: "Upgrade",
		summary: "Waits until the cluster and every mirrored queue can go on without the node, so that the node can be stopped",
		guides:  []string{"ha", "upgrade"},
		limit:   awaitMirrorLimit,
		running: true,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Will wait for a synchronised mirror be online for all classic mirrored queues for %d seconds...",
				int64(c.timeout.Seconds()))}
		},
		run: awaitSafeToStop("time is up, no synchronised mirror came online for at least some classic mirrored queues", admin.CriticalQueues),
	}
}

func mirrorCriticalCommand() command {
	return command{
		name: "check_if_node_is_mirror_sync_critical", tools: []string{toolQueues, toolDiagnostics}, group: "Observability",
		summary: "Fails when stopping the node would cost the cluster its majority, or a mirrored queue the copies that it needs",
		usage:   "[--timeout <timeout>]",
		running: true,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Checking if node %s is critical for data safety of any classic mirrored queues ...", c.node)}
		},
		run: checkCritical(admin.CriticalQueues, criticalCheckTexts{
			none: "Node %s reported no classic mirrored queues without online synchronised mirrors",
			some: "Node %s reported local classic mirrored queues without online synchronised mirrors",
			each: "%s would lose its only synchronised replica (master) if node %s is stopped",
		}),
	}
}

// passed prints the result of a health check that found no problem.
func (c *call) passed(text string) error {
	switch {
	case c.format == format.FormatJSON:
		return c.printJSON(map[string]any{"result": "ok"})
	case c.set["quiet"] || c.set["silent"]:
		return nil
	}
	return c.message(text)
}

func featureColumns() []column[admin.FeatureFlag] {
	type f = admin.FeatureFlag
	return []column[f]{
		knownColumn("name", func(f f) any { return f.Name }),
		knownColumn("state", func(f f) any { return f.State }),
		knownColumn("stability", func(f f) any { return f.Stability }),
		knownColumn("provided_by", func(f f) any { return "rabbit" }),
		knownColumn("desc", func(f f) any { return f.Description }),
		knownColumn("doc_url", func(f f) any { return "" }),
	}
}

func listFeaturesCommand() command {
	return command{
		name: "list_feature_flags", tools: readOnlyTools(), group: "Feature flags",
		summary: "Lists feature flags",
		usage:   "[<column> ...] [--timeout <timeout>]",
		details: []string{"<column>", columnNames(featureColumns())},
		guides:  []string{"feature-flags"},
		most:    anyNumber,
		running: true,
		check:   checkColumns(featureColumns()),
		banner:  func(*call) []string { return []string{"Listing feature flags ..."} },
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			chosen, err := chooseColumns(featureColumns(), c.args, []string{"name", "state"})
			if err != nil {
				return err
			}
			s, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			return printRows(c, chosen, s.FeatureFlags, true)
		}),
	}
}

func enableFeatureCommand() command {
	return command{
		name: "enable_feature_flag", tools: []string{toolCtl}, group: "Feature flags",
		summary: "Enables a feature that all members of the cluster support",
		usage:   "<all | feature_flag>",
		flags:   []flag{{"experimental", 0, flagBool}}, // accepted but ignored: Warren has no experimental flags
		details: []string{"<feature_flag>", "a flag that list_feature_flags shows, or \"all\""},
		least:   1,
		most:    1,
		running: true,
		banner: func(c *call) []string {
			if c.args[0] == "all" {
				return []string{"Enabling all feature flags ..."}
			}
			return []string{fmt.Sprintf("Enabling feature flag %q ...", c.args[0])}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			err := admin.EnableFeature.Do(ctx, node, admin.ObjectName{Name: c.args[0]})
			if admin.CodeOf(err) == admin.CodeNotFound {
				return errorf(exitUsage, "This feature flag is not supported by node %s", c.node)
			}
			return err
		}),
	}
}

func shutdownCommand() command {
	return command{
		name: "shutdown", tools: []string{toolCtl}, group: "Nodes",
		summary: "Stops a node cleanly and, on the same machine, waits until its process has ended",
		usage:   "[--wait] [--timeout <timeout>]",
		details: []string{
			"--wait", "return when the process has ended (the default for a node of this machine)",
			"--no-wait", "return at once",
		},
		flags: []flag{{"wait", 0, flagBool}},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			status, err := admin.Status.Ask(ctx, node, admin.None{})
			if admin.CodeOf(err) == admin.CodeUnavailable { // a node that hangs does not tell its process
				return stopNode(ctx, c)
			} else if err != nil {
				return err
			}
			process, err := locate.ProcessOf(status.PID)
			wait, said := c.set["wait"]
			if !said {
				wait = c.runsOnThisMachine(status.PID)
			}
			if err != nil || !wait {
				return admin.Stop.Do(ctx, node, admin.None{})
			}
			if err := c.message(fmt.Sprintf("Shutting down RabbitMQ node %s running at PID %d", c.node, status.PID)); err != nil {
				return err
			}
			if err := askToStop(ctx, node); err != nil {
				return err
			}
			if err := c.message(fmt.Sprintf("Waiting for PID %d to terminate", status.PID)); err != nil {
				return err
			}
			if err := waitFor(ctx, func() (bool, error) { return !process.Alive(), nil }); err != nil {
				return err
			}
			return c.message(fmt.Sprintf("RabbitMQ node %s running at PID %d successfully shut down", c.node, status.PID))
		}),
	}
}

// runsOnThisMachine reports whether pid, which the addressed node has given as its own, names a process of this machine. The PID of a node
// elsewhere can belong to any process here, and in containers it is 1 on both sides.
func (c *call) runsOnThisMachine(pid int) bool {
	_, host, _ := strings.Cut(c.node, "@")
	short, _, _ := strings.Cut(host, ".")
	if own, err := c.env.Hostname(); webhost.IsLoopback(host) || (err == nil && strings.EqualFold(short, own)) {
		return true
	}
	return c.env.LocalNodes != nil &&
		slices.ContainsFunc(c.env.LocalNodes(), func(e locate.Entry) bool { return e.Node == c.node && e.Process.PID == pid })
}
