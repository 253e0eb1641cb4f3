package command

import (
	"context"
	"encoding/json"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/monitor/redact"
	"warren/dataplane/base/info"
	"warren/metadata/parameter"
)

// Commands about runtime parameters: shovels, upstreams of federation, and the limits of virtual hosts.

const (
	groupParameters = "Parameters"
	vhostLimits     = "vhost-limits"
)

func parameterCommands() []command {
	return []command{
		clearGlobalParameterCommand(), clearParameterCommand(), listGlobalParametersCommand(), listParametersCommand(),
		setGlobalParameterCommand(), setParameterCommand(), setClusterNameCommand(),
	}
}

func setParameterCommand() command {
	return command{
		name: "set_parameter", reviewed: true, tools: []string{toolCtl}, group: groupParameters, summary: "Sets a runtime parameter of a virtual host",
		usage: "[--vhost <vhost>] <component_name> <name> <value>",
		details: []string{
			"<component_name>", "component name", "<name>", "parameter name (identifier)", "<value>", "parameter value",
		},
		guides: []string{"parameters"}, least: 3, most: 3, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf(`Setting runtime parameter "%s" for component "%s" to "%s" in vhost "%s" ...`,
				c.args[1], c.args[0], c.args[2], c.vhost)
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			switch component := c.args[0]; {
			case !json.Valid([]byte(c.args[2])):
				return &admin.Error{Code: admin.CodeBadJSON}
			case component == "policy" || component == "operator_policy":
				return errorf(exitUnavailable, "policies may not be set using this method")
			case component != vhostLimits:
				return setParameter(ctx, c, node, admin.ParameterChange{VHost: c.vhost, Component: component, Name: c.args[1], Value: c.args[2]})
			}
			return admin.SetVHostLimits.Do(ctx, node, admin.Limits{Owner: c.vhost, Definition: c.args[2]})
		}),
	}
}

func setParameter(ctx context.Context, c *call, node Client, p admin.ParameterChange) error {
	if err := admin.SetParameter.Do(ctx, node, p); err != nil {
		return err
	}
	for _, note := range parameter.IneffectiveWarnings(p.Component, p.Value) {
		c.warn(note)
	}
	return nil
}

func clearParameterCommand() command {
	return command{
		name: "clear_parameter", reviewed: true, tools: []string{toolCtl}, group: groupParameters, summary: "Removes a runtime parameter of a virtual host",
		usage:   "[--vhost <vhost>] <component_name> <name>",
		details: []string{"<component_name>", "component name", "<name>", "parameter name (identifier)"},
		guides:  []string{"parameters"}, least: 2, most: 2, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf(`Clearing runtime parameter "%s" for component "%s" on vhost "%s" ...`, c.args[1], c.args[0], c.vhost)
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			if c.args[0] != vhostLimits {
				return rewordNoParameter(c.clearParameter(ctx, node, admin.ParameterName{VHost: c.vhost, Component: c.args[0], Name: c.args[1]}))
			}
			if c.args[1] != "limits" {
				return errorf(exitUnavailable, "Parameter does not exist")
			}
			return rewordNoParameter(admin.SetVHostLimits.Do(ctx, node, admin.Limits{Owner: c.vhost}))
		}),
	}
}

func listParametersCommand() command {
	return command{
		name: "list_parameters", tools: readOnlyTools(), group: groupParameters, summary: "Shows the runtime parameters of a virtual host",
		usage: "[--vhost <vhost>] [--no-table-headers] [--timeout <timeout>]", guides: []string{"parameters"}, running: true,
		banner: line(func(c *call) string { return fmt.Sprintf(`Listing runtime parameters for vhost "%s" ...`, c.vhost) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.ListParameters.All(ctx, node, admin.AccessQuery{VHost: c.vhost, ByHost: true})
			if err != nil {
				return err
			}
			return table(c, all, knownColumn("component", func(p info.Parameter) any { return p.Component }),
				knownColumn("name", func(p info.Parameter) any { return p.Name }), parameterValue(c))
		}),
	}
}

// parameterValue returns the column with the parameters' values. They are shown in full for scripts, but with secrets redacted within the
// command "report".
func parameterValue(c *call) column[info.Parameter] {
	return knownColumn("value", func(p info.Parameter) any {
		if _, inReport := c.env.Stdout.(*redact.Writer); inReport {
			return redact.JSON(string(p.Value))
		}
		return string(p.Value)
	})
}

func setGlobalParameterCommand() command {
	return command{
		name: "set_global_parameter", tools: []string{toolCtl}, group: groupParameters, summary: "Sets a global runtime parameter",
		usage:   "<name> <value>",
		details: []string{"<name>", "parameter name (identifier)", "<value>", "parameter value"},
		guides:  []string{"parameters"}, least: 2, most: 2, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf(`Setting global runtime parameter "%s" to "%s" ...`, c.args[0], c.args[1])
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return admin.SetGlobalParameter.Do(ctx, node, info.Parameter{Name: c.args[0], Value: info.JSON(c.args[1])})
		}),
	}
}

func clearGlobalParameterCommand() command {
	return command{
		name: "clear_global_parameter", tools: []string{toolCtl}, group: groupParameters, summary: "Removes a global runtime parameter",
		usage: "<name>", details: []string{"<name>", "parameter name (identifier)"}, guides: []string{"parameters"}, least: 1, most: 1,
		running: true,
		banner:  named(`Clearing global runtime parameter "%s" ...`),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return rewordNoParameter(admin.ClearGlobalParameter.Do(ctx, node, admin.ObjectName{Name: c.args[0]}))
		}),
	}
}

func listGlobalParametersCommand() command {
	return command{
		name: "list_global_parameters", tools: readOnlyTools(), group: groupParameters, summary: "Shows the global runtime parameters",
		usage: "[--no-table-headers] [--timeout <timeout>]", guides: []string{"parameters"}, running: true,
		banner: line(func(*call) string { return "Listing global runtime parameters ..." }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.ListGlobalParameters.All(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			return table(c, all, knownColumn("name", func(p info.Parameter) any { return p.Name }), parameterValue(c))
		}),
	}
}

func setClusterNameCommand() command {
	return command{
		name: "set_cluster_name", tools: []string{toolCtl}, group: "Configuration and Environment", summary: "Names the cluster, as clients see it in the server properties",
		usage: "<name>", details: []string{"<name>", "New cluster name"}, least: 1, most: 1, running: true,
		banner: named(`Setting cluster name to %s ...`),
		run: change(func(ctx context.Context, c *call, node Client) error {
			value, err := json.Marshal(c.args[0])
			if err != nil {
				return fmt.Errorf("encode the name: %w", err)
			}
			return admin.SetGlobalParameter.Do(ctx, node, info.Parameter{Name: "cluster_name", Value: info.JSON(value)})
		}),
	}
}
