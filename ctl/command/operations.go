package command

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// This file has miscellaneous commands of RabbitMQ's tools: for settings of virtual hosts, disk monitoring, the metadata store, and
// features that Warren does not have.

func operationCommands() []command {
	return []command{
		setPermissionsGloballyCommand(), updateVHostMetadataCommand(), metadataStoreStatusCommand(), listDeprecatedFeaturesCommand(),
		initialSyncCommand(),
		diskMonitoringCommand("activate", "[Re-]activating", "Lets the node block publishers again when its disk is nearly full", true),
		diskMonitoringCommand("deactivate", "Deactivating", "Ignores disk_free_limit on the node until it restarts", false),
		{
			name: "check_if_any_deprecated_features_are_used", tools: readOnlyTools(), group: groupMonitoring,
			summary: "Succeeds: Warren deprecates nothing", running: true,
			banner: line(func(*call) string { return "Checking if any deprecated features are used ..." }),
			run: func(_ context.Context, c *call) error {
				return c.passed("Cluster reported no deprecated features in use")
			},
		},
		noOpCommand("reconcile_vhosts", []string{toolCtl}, "Virtual hosts", "Does nothing: virtual hosts are on all nodes", "", 0, 0, nil,
			"All virtual hosts are on all nodes: there is nothing to reconcile"),
		noOpCommand("reset_stats_db", []string{toolCtl}, "Operations", "Does nothing: there is no statistics database", "[--all]", 0, 0, nil,
			"Warren has no statistics database: there is nothing to reset").with(flag{"all", 0, flagBool}),
	}
}

// with adds options to a command.
func (cmd command) with(flags ...flag) command {
	cmd.flags = slices.Concat(cmd.flags, flags)
	return cmd
}

// onlineOnly makes a command refuse --offline, with which RabbitMQ's tool would answer for the local machine without asking a node.
func (cmd command) onlineOnly() command {
	check := cmd.check
	cmd.check = func(c *call) error {
		if c.set["offline"] {
			return errorf(exitUsage, "--offline is not supported: %s asks a node that runs; leave the option out", cmd.name)
		}
		if check == nil {
			return nil
		}
		return check(c)
	}
	return cmd.with(flag{"offline", 0, flagBool})
}

func setPermissionsGloballyCommand() command {
	cmd := setPermissionsCommand()
	cmd.name, cmd.summary = "set_permissions_globally", "Sets a user's permissions in all virtual hosts that exist"
	cmd.usage = "<username> <conf> <write> <read>"
	cmd.banner = named(`Setting permissions for user "%s" in all virtual hosts ...`)
	cmd.run = change(func(ctx context.Context, c *call, node Client) error {
		vhosts, err := admin.ListVHosts.All(ctx, node, admin.ObjectName{})
		for _, v := range vhosts {
			if err == nil {
				err = admin.SetPermissions.Do(ctx, node, info.Permission{
					User: c.args[0], VHost: v.Name, Configure: c.args[1], Write: c.args[2], Read: c.args[3],
				})
			}
		}
		return rewordBadRegexp(notFoundAsText(err), "'")
	})
	return cmd
}

func updateVHostMetadataCommand() command {
	cmd := addVHostCommand()
	cmd.name, cmd.summary = "update_vhost_metadata", "Changes the description, the tags or the default queue type of a virtual host"
	cmd.banner = named(`Updating metadata of vhost "%s" ...`)
	cmd.run = change(func(ctx context.Context, c *call, node Client) error {
		vhosts, err := admin.ListVHosts.All(ctx, node, admin.ObjectName{})
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(vhosts, func(v info.VHost) bool { return v.Name == c.args[0] }) {
			return &admin.Error{Code: admin.CodeNoSuchVHost, Text: c.args[0]}
		}
		metadata := map[string]string{}
		for _, option := range []string{"description", "tags", "default-queue-type"} {
			if value, given := c.text[option]; given {
				metadata[strings.ReplaceAll(option, "-", "_")] = value
			}
		}
		if kind, given := metadata["default_queue_type"]; given && !slices.Contains([]string{"classic", "quorum", "stream"}, kind) {
			return errorf(exitUsage, "Unsupported default queue type")
		}
		return importObject(ctx, node, admin.SectionVHosts, map[string]any{"name": c.args[0], "metadata": metadata})
	})
	return cmd
}

// importObject creates or changes one object, given as in a file of definitions.
func importObject(ctx context.Context, node Client, section string, object map[string]any) error {
	text, err := json.Marshal(object)
	if err != nil {
		return fmt.Errorf("encode the definition: %w", err)
	}
	return admin.ImportDefinitions.Do(ctx, node, []admin.Definition{{Section: section, JSON: string(text)}})
}

// addHashedUser is admin.AddUser for a password hash in Base64.
func addHashedUser(ctx context.Context, node Client, name, hash string) error {
	users, err := admin.ListUsers.All(ctx, node, admin.ObjectName{})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(users, func(u info.User) bool { return u.Name == name }) {
		return &admin.Error{Code: admin.CodeAlreadyExists}
	}
	return importObject(ctx, node, admin.SectionUsers, map[string]any{"name": name, "password_hash": hash, "tags": ""})
}

func diskMonitoringCommand(verb, doing, summary string, on bool) command {
	return command{
		name: verb + "_free_disk_space_monitoring", tools: readOnlyTools(), group: groupMonitoring, summary: summary, running: true,
		banner: line(func(c *call) string { return fmt.Sprintf("%s free disk space monitoring on node %s...", doing, c.node) }),
		run: change(func(ctx context.Context, _ *call, node Client) error {
			return admin.SetDiskMonitoring.Do(ctx, node, admin.Switch{On: on})
		}),
	}
}

func listDeprecatedFeaturesCommand() command {
	var columns []column[struct{}]
	for _, name := range []string{"name", "deprecation_phase", "provided_by", "desc", "doc_url"} {
		columns = append(columns, knownColumn(name, func(struct{}) any { return nil }))
	}
	return command{
		name: "list_deprecated_features", tools: readOnlyTools(), group: "Feature flags", summary: "Shows an empty list: Warren deprecates nothing",
		usage: "[--used] [<column> ...]", flags: []flag{{"used", 0, flagBool}}, most: anyNumber, running: true, check: checkColumns(columns),
		banner: line(func(c *call) string {
			if c.set["used"] {
				return "Listing deprecated features in use ..."
			}
			return "Listing deprecated features ..."
		}),
		run: func(_ context.Context, c *call) error { return table(c, nil, columns[:2]...) },
	}
}

func metadataStoreStatusCommand() command {
	return command{
		name: "metadata_store_status", tools: []string{toolDiagnostics}, group: groupMonitoring,
		summary: "Shows the members of the Raft group that holds the metadata", running: true,
		banner: line(func(c *call) string { return fmt.Sprintf("Status of metadata store on node %s ...", c.node) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			cluster, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			return table(c, cluster.Nodes,
				knownColumn("Node Name", func(n info.Node) any { return n.Name }),
				knownColumn("Raft State", func(n info.Node) any { return raftState(n) }),
				knownColumn("Membership", func(n info.Node) any { return map[bool]string{true: "voter", false: "non_voter"}[n.Voter] }))
		}),
	}
}

func initialSyncCommand() command {
	return command{
		name: "check_if_new_quorum_queue_replicas_have_finished_initial_sync", tools: []string{toolDiagnostics, toolQueues}, group: groupMonitoring,
		summary: "Fails if the node has a member of a quorum queue that is not synchronised", running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf("Checking if node %s runs promotable replicas of any queues ...", c.node)
		}),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			vhosts, err := admin.ListVHosts.All(ctx, node, admin.ObjectName{})
			if err != nil {
				return err
			}
			var lines []string
			here := func(p info.PID) bool { return p.Node == c.node }
			for _, v := range vhosts {
				if err := admin.ListQueues.Each(ctx, node, admin.QueueQuery{VHost: v.Name}, func(q info.Queue) error {
					switch {
					case q.Type != "quorum" || !slices.Contains(q.Replicas, c.node):
					case q.State == admin.StateUnknown:
						lines = append(lines, fmt.Sprintf("queue '%s' in vhost '%s' is in an unknown state", q.Name, q.VHost))
					case !here(q.PID) && !slices.ContainsFunc(q.InSync, here): // neither the master nor a synchronised mirror is on this node
						lines = append(lines, fmt.Sprintf("queue '%s' in vhost '%s' is not synchronised on node %s", q.Name, q.VHost, c.node))
					}
					return nil
				}); err != nil {
					return err
				}
			}
			if len(lines) > 0 {
				return &exitError{exitUnavailable, strings.Join(lines, "\n")}
			}
			return c.passed(fmt.Sprintf("Node %s reported no queues with promotable replicas", c.node))
		}),
	}
}

func raftState(n info.Node) format.Atom {
	switch {
	case n.Leader:
		return "leader"
	case n.Running():
		return "follower"
	}
	return "noproc"
}

// unsupportedFeatureCommands returns the commands for parts of RabbitMQ that Warren does not have. Each fails with an explanation.
func unsupportedFeatureCommands() (all []command) {
	for _, family := range []struct {
		tool, names, why string
	}{
		{toolCtl, "add_signing_key add_uaa_key", "signing keys are configured by auth_oauth2.signing_keys.NAME"},
		{toolCtl, "force_standalone_khepri_boot", "Warren has no Khepri; 'warren recover' starts a node without its lost peers"},
		{toolDiagnostics, "coordinator_status", "Warren has no stream coordinator; see metadata_store_status"},
		{toolStreams, "coordinator_status", "Warren has no stream coordinator; see stream_status"},
		{toolDiagnostics, "consistent_hash_exchange_ring_state", "Warren keeps no hash ring; list_bindings shows the weights"},
	} {
		for name := range strings.FieldsSeq(family.names) {
			all = append(all, unsupportedCommand(name, "Operations", "Not supported: "+family.why, "", 0, anyNumber, nil, family.why, family.tool))
		}
	}
	return all
}
