package command

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// Commands about virtual hosts.

func vhostCommands() []command {
	return []command{
		addVHostCommand(), deleteVHostCommand(), restartVHostCommand(), setVHostTagsCommand(),
		protectVHostCommand("enable_vhost_deletion_protection", true), protectVHostCommand("disable_vhost_deletion_protection", false),
		// RabbitMQ's documentation uses these alternative names.
		protectVHostCommand("enable_vhost_protection_from_deletion", true), protectVHostCommand("disable_vhost_protection_from_deletion", false),
		protectQueueCommand("protect_queue", "Protects a queue from deletion and purges by anybody", true),
		protectQueueCommand("unprotect_queue", "Lets a queue be deleted and purged again", false),
		alterQueueCommand(),
		pauseCommand(admin.PauseQueue, "Pausing", "Stops a queue's deliveries; it still takes publishes and acknowledgements"),
		pauseCommand(admin.ResumeQueue, "Resuming", "Lets a paused queue deliver again"),
	}
}

func vhostColumns() []column[info.VHost] {
	type v = info.VHost
	quota := func(name string, of func(*info.Quota) any) column[v] {
		return knownColumn(name, func(v v) any {
			if v.Quota == nil {
				return nil
			}
			return of(v.Quota)
		})
	}
	return []column[v]{
		knownColumn("name", func(v v) any { return v.Name }),
		knownColumn("tracing", func(v v) any { return v.Tracing }),
		knownColumn("tags", func(v v) any { return textList(v.Tags) }),
		knownColumn("description", func(v v) any { return v.Description }),
		knownColumn("default_queue_type", func(v v) any { return v.DefaultQueueType }),
		knownColumn("protected_from_deletion", func(v v) any { return v.Protected }),
		quota("quota_bytes", func(q *info.Quota) any { return q.Limit }),
		quota("quota_used_bytes", func(q *info.Quota) any { return q.Used }),
		quota("quota_blocked", func(q *info.Quota) any { return q.Blocked }),
		knownColumn("cluster_state", func(v v) any {
			state := make(format.Map, len(v.ClusterState))
			for i, s := range v.ClusterState {
				state[i] = format.Pair{Name: s.Node, Value: format.Atom(s.Text)}
			}
			return state
		}),
	}
}

func listVHostsCommand() command {
	return command{
		name: "list_vhosts", tools: readOnlyTools(), group: groupAccess,
		summary: "Lists virtual hosts",
		usage:   "[--no-table-headers] [<column> ...] [--timeout <timeout>]",
		details: []string{"<column>", columnNames(vhostColumns())},
		guides:  []string{"virtual-hosts", "access-control"},
		most:    anyNumber,
		running: true,
		check:   checkColumns(vhostColumns()),
		banner:  func(*call) []string { return []string{"Listing vhosts ..."} },
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			chosen, err := chooseColumns(vhostColumns(), c.args, []string{"name"})
			if err != nil {
				return err
			}
			all, err := admin.ListVHosts.All(ctx, node, admin.ObjectName{})
			if err != nil {
				return err
			}
			return printRows(c, chosen, all, true)
		}),
	}
}

func addVHostCommand() command {
	return command{
		name: "add_vhost", tools: []string{toolCtl}, group: "Virtual hosts", summary: "Creates a virtual host",
		usage: `<vhost> [--description <description> --tags "<tag1>,<tag2>,<...>" --default-queue-type <quorum|classic|stream>]`,
		details: []string{
			"<vhost>", "Virtual host name",
			"--description <description>", "Virtual host description",
			"--tags <tags>", "tags, separated by commas",
			"--default-queue-type <quorum|classic|stream>", "the type of durable queues that are declared without one",
		},
		guides: []string{"vhosts"},
		flags:  []flag{{"description", 0, flagText}, {"tags", 0, flagText}, {"default-queue-type", 0, flagText}},
		least:  1, most: 1, running: true,
		banner: named(`Adding vhost "%s" ...`),
		run: change(func(ctx context.Context, c *call, node Client) error {
			v := info.VHost{Name: c.args[0], Description: c.text["description"], DefaultQueueType: c.text["default-queue-type"]}
			for tag := range strings.SplitSeq(c.text["tags"], ",") {
				tag = strings.TrimSpace(tag)
				if tag != "" {
					v.Tags = append(v.Tags, tag)
				}
			}
			return admin.PutVHost.Do(ctx, node, v)
		}),
	}
}

func deleteVHostCommand() command {
	return command{
		name: "delete_vhost", reviewed: true, tools: []string{toolCtl}, group: "Virtual hosts",
		summary: "Deletes a virtual host and everything in it", usage: "<vhost>",
		details: []string{"<vhost>", "Name of the virtual host to delete, with everything in it", "--for-good", forGoodHelp},
		guides:  []string{"vhosts"}, flags: []flag{{"for-good", 0, flagBool}},
		least: 1, most: 1, running: true,
		banner: named(`Deleting vhost "%s" ...`),
		run: change(func(ctx context.Context, c *call, node Client) error {
			err := c.removeJobs(ctx, node, admin.RemovedJobs{VHost: c.args[0], AllShovels: true, Links: true}, func() error {
				return admin.DeleteVHost.Do(ctx, node, admin.VHostDeletion{Name: c.args[0], ForGood: c.set["for-good"]})
			})
			if err == nil {
				c.warnOfEarlierDeletions(ctx, node, c.args[0], "")
			}
			return err
		}),
	}
}

func protectVHostCommand(name string, on bool) command {
	summary, text := "Lets a virtual host be deleted again", `Removing deletion protection from virtual host "%s" by updating its metadata...`
	if on {
		summary, text = "Protects a virtual host from deletion", `Protecting virtual host "%s" from removal by updating its metadata...`
	}
	return command{
		name: name, tools: []string{toolCtl}, group: "Virtual hosts", summary: summary, usage: "<vhost>", details: []string{"<vhost>", "Virtual host name"},
		guides: []string{"virtual-hosts"}, least: 1, most: 1, running: true, banner: named(text),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return admin.Protect.Do(ctx, node, admin.Protection{VHost: c.args[0], On: on})
		}),
	}
}

func protectQueueCommand(name, summary string, on bool) command {
	return command{
		name: name, tools: []string{toolCtl}, group: "Queues", summary: summary, usage: "[--vhost <vhost>] <queue>",
		details: []string{"<queue>", "Queue name"}, least: 1, most: 1, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf("%s: queue '%s' in vhost '%s' ...", summary, c.args[0], c.vhost)
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return noQueue(c, admin.Protect.Do(ctx, node, admin.Protection{VHost: c.vhost, Queue: c.args[0], On: on}))
		}),
	}
}

func setVHostTagsCommand() command {
	return command{
		name: "set_vhost_tags", tools: []string{toolCtl}, group: "Virtual hosts", summary: "Replaces the tags of a virtual host",
		usage: "<vhost> <tag> [...]", details: []string{"<vhost>", "Virtual host name", "<tags>", "tags, one argument each"},
		guides: []string{"virtual-hosts"}, least: 1, most: anyNumber, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf(`Setting tags for virtual host "%s" to %s ...`, c.args[0], bracketed(c.args[1:]))
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			err := admin.SetVHostTags.Do(ctx, node, info.VHost{Name: c.args[0], Tags: c.args[1:]})
			if admin.CodeOf(err) == admin.CodeNoSuchVHost {
				return errorf(exitDataErr, `Virtual host "%s" does not exist`, c.args[0])
			}
			return err
		}),
	}
}

func restartVHostCommand() command {
	return command{
		name: "restart_vhost", tools: []string{toolCtl}, group: "Virtual hosts",
		summary: "Does nothing: a virtual host has no store of its own that could fail",
		usage:   "[--vhost <vhost>] [--timeout <timeout>]", guides: []string{"vhosts"}, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf("Trying to restart vhost '%s' on node '%s' ...", c.vhost, c.node)
		}),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.ListVHosts.All(ctx, node, admin.ObjectName{})
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(all, func(v info.VHost) bool { return v.Name == c.vhost }) {
				return errorf(exitSoftware, "Failed to start vhost '%s' on node '%s'Reason: {:no_such_vhost, \"%s\"}", c.vhost, c.node, c.vhost)
			}
			return c.message(fmt.Sprintf("Vhost '%s' is already running on node '%s'", c.vhost, c.node))
		}),
	}
}
