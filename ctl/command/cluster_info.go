package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/redact"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// This file has the commands environment, report and list_unresponsive_queues.

func clusterInfoCommands() []command {
	return []command{
		environmentCommand(), reportCommand(), listUnresponsiveQueuesCommand(),
	}
}

func environmentCommand() command {
	return command{
		name: "environment", tools: readOnlyTools(), group: "Configuration and Environment",
		summary: "Shows the node's configuration in effect, in the format of its configuration file", guides: []string{"configure"},
		banner: line(func(c *call) string { return fmt.Sprintf("Application environment of node %s ...", c.node) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.Environment.All(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			if c.format == format.FormatJSON {
				settings := make(format.Map, len(all))
				for i, p := range all {
					settings[i] = format.Pair{Name: p.Name, Value: p.Value}
				}
				return c.printJSON(format.Map{{Name: "warren", Value: settings}})
			}
			lines := make([]string, len(all))
			for i, p := range all {
				lines[i] = config.Setting{Key: p.Name, Value: p.Value}.String()
			}
			return c.lines(lines)
		}),
	}
}

// reportCommand returns the command "report", which runs the read-only commands one after the other and redacts their output.
func reportCommand() command {
	return command{
		name: "report", tools: readOnlyTools(), group: groupMonitoring, guides: []string{"monitoring"}, running: true,
		summary: "Prints the output of all status commands, without secrets, for a support request",
		banner:  line(func(c *call) string { return fmt.Sprintf("Reporting server status of node %s ...\n", c.node) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			var missing []string // failed parts are collected, so that a node in trouble reports what it can
			// sub runs one command in a virtual host, without arguments or options, and prints its output without secrets.
			sub := func(vhost, name string) {
				cmd := newTool(toolCtl, c.tool.script).find(name)
				one := *c
				one.command, one.vhost, one.args = cmd, vhost, nil
				one.set = map[string]bool{}
				shown := redact.NewWriter(c.env.Stdout)
				one.env.Stdout = shown
				one.printBanner()
				err := cmp.Or(cmd.run(ctx, &one), shown.Flush())
				print(c.env.Stdout, "\n")
				if err != nil {
					missing = append(missing, name+": "+admin.TextOf(err))
				}
			}
			for _, name := range []string{"status", "cluster_status", "environment", "list_connections", "list_channels", "list_users"} {
				sub("/", name)
			}
			vhosts, err := admin.ListVHosts.All(ctx, node, admin.ObjectName{})
			if err != nil {
				missing = append(missing, "list_vhosts: "+admin.TextOf(err))
			}
			for _, v := range vhosts {
				for _, name := range []string{"list_queues", "list_exchanges", "list_bindings", "list_consumers", "list_permissions", "list_policies", "list_parameters"} {
					sub(v.Name, name)
				}
			}
			if len(missing) > 0 {
				return errorf(exitUnavailable, "the report lacks these parts:\n%s", redact.Text(strings.Join(missing, "\n")))
			}
			return nil
		}),
	}
}

// unresponsiveColumns returns the columns of list_queues that need no answer from the queue itself, plus RabbitMQ's recoverable_slaves.
func unresponsiveColumns() []column[info.Queue] {
	all := slices.DeleteFunc(queueColumns(), func(x column[info.Queue]) bool { return x.figure })
	recoverable := func(q info.Queue) any { return mirrorList(q, q.InSync) }
	return append(all, knownColumn("recoverable_slaves", recoverable), knownColumn("recoverable_mirrors", recoverable))
}

func listUnresponsiveQueuesCommand() command {
	return command{
		name: "list_unresponsive_queues", tools: readOnlyTools(), group: groupMonitoring,
		summary: "Lists the queues that do not respond in time",
		usage:   "[--local] [--queue-timeout <milliseconds>] [<column> ...] [--no-table-headers] [--timeout <timeout>]",
		details: []string{
			"<column>", columnNames(unresponsiveColumns()),
			"--queue-timeout <milliseconds>", "how long one queue may take to answer",
		},
		flags: []flag{{"local", 0, flagBool}, {"queue-timeout", 0, flagInteger}, {"all", 0, flagBool}},
		most:  anyNumber, running: true, check: checkColumns(unresponsiveColumns()),
		banner: func(c *call) []string {
			return []string{
				fmt.Sprintf("Timeout: %s seconds ...", format.Text(c.timeout.Seconds())),
				fmt.Sprintf("Listing unresponsive queues for vhost %s ...", c.vhost),
			}
		},
		limit: time.Minute,
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			chosen, err := chooseColumns(unresponsiveColumns(), c.args, []string{"name"})
			if err != nil {
				return err
			}
			if ms, err := strconv.ParseInt(c.text["queue-timeout"], 10, 32); err == nil && ms > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, time.Duration(ms)*time.Millisecond)
				defer cancel()
			}
			rows, down := c.rows(headers(chosen), false), 0
			err = admin.ListQueues.Each(ctx, node, admin.QueueQuery{VHost: c.vhost, Local: c.set["local"], Figures: true}, func(q info.Queue) error {
				if q.State == "down" {
					down++
				}
				if q.Known || q.State == "down" {
					return nil
				}
				return rows.Row(values(chosen, q))
			})
			if err != nil && admin.CodeOf(err) != admin.CodeTimeout { // a timeout only means that some queues did not answer
				return err
			}
			if down > 0 { // queues that are down get no rows, as in RabbitMQ, because scripts delete what this command lists
				c.warn(fmt.Sprintf("queues that are down are not listed, and there are %d; 'list_queues name state' shows them", down))
			}
			return rows.Close()
		}),
	}
}
