package command

import (
	"context"
	"strings"
)

// Commands about the tool itself.

func helpCommand() command {
	return command{
		name: "help", tools: allTools(), group: "Help",
		summary: "Shows how to use a command",
		usage:   "(<command> | [--list-commands])",
		flags:   []flag{{"list-commands", 0, flagBool}},
		most:    1,
		run: func(_ context.Context, c *call) error {
			switch {
			case c.set["list-commands"]:
				var names []string
				for _, cmd := range c.tool.commands {
					names = append(names, cmd.name)
				}
				return c.lines(names)
			case len(c.args) == 0:
				return c.message(strings.TrimSuffix(c.tool.help(), "\n"))
			default:
				cmd := c.tool.find(c.args[0])
				if cmd == nil {
					return &exitError{exitUsage, c.tool.unknown(c.args[0])}
				}
				return c.message(strings.TrimSuffix(c.tool.helpFor(cmd), "\n"))
			}
		},
	}
}

func versionCommand() command {
	return command{
		name: "version", tools: []string{toolCtl, toolDiagnostics, toolPlugins}, group: "Help",
		summary: "Prints the release of RabbitMQ that Warren announces; 'warren version' prints its own",
		run: func(_ context.Context, c *call) error {
			return c.answer(announcedRelease(), fields{"value": fields{"version": announcedRelease()}})
		},
	}
}
