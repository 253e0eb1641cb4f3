package command

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// This file has the commands of RabbitMQ's shovel plugin, which show, restart and delete shovels, and the command that starts held ones.

func shovelCommands() []command {
	return []command{shovelStatusCommand(), restartShovelCommand(), deleteShovelCommand(), startHeldCommand()}
}

func shovelColumns() []column[info.Shovel] {
	type s = info.Shovel
	return []column[s]{
		knownColumn("destination", func(s s) any { return s.DestURI }), knownColumn("destination_exchange", func(s s) any { return s.DestExchange }),
		knownColumn("destination_exchange_key", func(s s) any { return s.DestKey }), knownColumn("destination_protocol", func(s s) any { return s.DestProtocol }),
		knownColumn("destination_queue", func(s s) any { return s.DestQueue }), knownColumn("last_changed", func(s s) any { return s.Timestamp }),
		knownColumn("name", func(s s) any { return s.Name }), knownColumn("source", func(s s) any { return s.SrcURI }),
		knownColumn("source_exchange", func(s s) any { return s.SrcExchange }), knownColumn("source_exchange_key", func(s s) any { return s.SrcKey }),
		knownColumn("source_protocol", func(s s) any { return s.SrcProtocol }), knownColumn("source_queue", func(s s) any { return s.SrcQueue }),
		knownColumn("state", func(s s) any { return s.State }), knownColumn("termination_reason", func(s s) any { return s.Reason }),
		knownColumn("type", func(s s) any { return s.Type }), knownColumn("vhost", func(s s) any { return s.VHost }),
		knownColumn("source_address", func(s s) any { return s.SrcAddress }),
		knownColumn("destination_address", func(s s) any { return s.DestAddress }),
	}
}

func shovelStatusCommand() command {
	return command{
		name: "shovel_status", tools: []string{toolCtl, toolDiagnostics}, group: groupMonitoring, summary: "Shows the shovels that a node runs",
		guides: []string{"shovel"}, running: true,
		banner: line(func(c *call) string { return "Shovel status on node " + c.node }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.ShovelsOfNode.All(ctx, node, admin.None{})
			wantsList := c.format == format.FormatJSON || c.format == format.FormatErlang
			if err != nil || (len(all) == 0 && !wantsList) {
				return err
			}
			// Columns that are empty for every shovel are left out.
			columns := slices.DeleteFunc(shovelColumns(), func(col column[info.Shovel]) bool {
				needed := col.name == "destination" || col.name == "source" || col.name == "termination_reason"
				return !needed && !slices.ContainsFunc(all, func(s info.Shovel) bool { return col.value(s) != "" })
			})
			return table(c, all, columns...)
		}),
	}
}

// rewordNoShovel rewords "not found" and "no such vhost" as RabbitMQ's error for a missing shovel.
func rewordNoShovel(c *call, err error) error {
	switch admin.CodeOf(err) {
	case admin.CodeNotFound, admin.CodeNoSuchVHost:
		return errorf(exitUnavailable, "Shovel with the given name was not found on the target node '%s' and / or virtual host '%s'", c.node, c.vhost)
	}
	return err
}

func shovelNamed(c *call) admin.ParameterName {
	return admin.ParameterName{VHost: c.vhost, Component: "shovel", Name: c.args[0]}
}

func restartShovelCommand() command {
	return command{
		name: "restart_shovel", tools: []string{toolCtl}, group: groupParameters, summary: "Restarts a shovel, on whichever node it runs",
		usage: "[--vhost <vhost>] <name>", details: []string{"<name>", "name of the Shovel to restart"}, guides: []string{"shovel"},
		least: 1, most: 1, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf("Restarting dynamic Shovel %s in virtual host %s on node %s", c.args[0], c.vhost, c.node)
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return rewordNoShovel(c, admin.RestartJob.Do(ctx, node, shovelNamed(c)))
		}),
	}
}

func deleteShovelCommand() command {
	return command{
		name: "delete_shovel", reviewed: true, tools: []string{toolCtl}, group: groupParameters,
		summary: "Deletes a shovel. A source queue keeps its messages; those that wait to be sent from an exchange can be undeleted",
		usage:   "[--vhost <vhost>] <name>", details: []string{"<name>", "Shovel to delete"}, guides: []string{"shovel"}, least: 1, most: 1, running: true,
		banner: line(func(c *call) string { return fmt.Sprintf("Deleting shovel %s in vhost %s", c.args[0], c.vhost) }),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return rewordNoShovel(c, c.clearParameter(ctx, node, shovelNamed(c)))
		}),
	}
}

func startHeldCommand() command {
	return command{
		name: "start_held", tools: []string{toolCtl}, group: groupParameters,
		summary: "Starts shovels and federation upstreams that a restore has held because they take messages from another broker",
		usage:   "[--vhost <vhost>] <name> | --all", flags: []flag{{"all", 0, flagBool}}, most: 1, running: true,
		details: []string{"<name>", "the shovel or upstream to start", "--all", "start all held ones, in every virtual host unless --vhost names one"},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			only, err := heldSelection(c)
			if err != nil {
				return err
			}
			started, err := admin.StartHeld.Ask(ctx, node, only)
			switch {
			case admin.CodeOf(err) == admin.CodeNotFound:
				return errorf(exitUnavailable, "vhost %q has no shovel or federation upstream %q; rabbitmqctl list_parameters shows the names", only.VHost, only.Name)
			case err == nil && len(started) == 0:
				c.printInfo("Nothing was started, because no such shovel or federation upstream is held")
			}
			for _, p := range started {
				c.printInfo("Started %s %q in vhost %q", p.Component, p.Name, p.VHost)
			}
			return err
		}),
	}
}

// heldSelection returns what start_held is to start. An empty name, as from an unset variable in a script, must not select everything.
func heldSelection(c *call) (admin.ObjectName, error) {
	_, hasVHost := c.text["vhost"]
	switch all := c.set["all"]; {
	case all && len(c.args) == 0 && !hasVHost:
		return admin.ObjectName{}, nil
	case all && len(c.args) == 0 && c.vhost != "":
		return admin.ObjectName{VHost: c.vhost}, nil
	case !all && len(c.args) == 1 && c.args[0] != "" && c.vhost != "":
		return admin.ObjectName{VHost: c.vhost, Name: c.args[0]}, nil
	}
	return admin.ObjectName{}, errorf(exitUsage, "start_held takes either the name of a shovel or federation upstream, or --all; no name may be empty")
}
