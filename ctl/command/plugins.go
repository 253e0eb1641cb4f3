package command

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
	"warren/metadata/policy"
)

// This file implements rabbitmq-plugins. Warren has no plugins: the feature of each RabbitMQ plugin is either built in or missing. For
// scripts, a plugin counts as enabled if its feature is built in. Warren remembers which plugins were enabled by name, for tools that
// compare that list with their own; the rest count as implicitly enabled.

func pluginCommands() []command {
	const group = "Plugin Management"
	tools := []string{toolPlugins}
	return []command{
		{
			name: "list", tools: tools, group: group, summary: "Lists the plugins whose function is built in",
			usage: "[pattern] [--verbose] [--minimal] [--enabled] [--implicitly-enabled]",
			flags: []flag{{"verbose", 'v', flagBool}, {"minimal", 'm', flagBool}, {"enabled", 'E', flagBool}, {"implicitly-enabled", 'e', flagBool}},
			most:  1, banner: line(func(c *call) string { return fmt.Sprintf("Listing plugins with pattern %q ...", pluginPattern(c)) }),
			run: listPlugins,
		},
		{
			name: "is_enabled", tools: tools, group: groupMonitoring,
			summary: "Fails if the function of a plugin is not built in", usage: "<plugin1> [ <plugin2>] [--offline] [--online]",
			flags: []flag{{"offline", 0, flagBool}, {"online", 0, flagBool}}, least: 1, most: anyNumber,
			banner: line(func(c *call) string {
				return fmt.Sprintf("Asking if %s enabled on node %s...", pluginsAre(c.args), c.node)
			}),
			run: func(ctx context.Context, c *call) error {
				if !c.set["offline"] {
					if err := c.requireRunning(ctx); err != nil {
						return err
					}
				}
				if missing := c.disabledPlugins(ctx, c.args); len(missing) > 0 {
					text := fmt.Sprintf("%s not enabled on node %s. Enabled plugins and dependencies: %s",
						pluginsAre(missing), c.node, strings.Join(info.Plugins(), ", "))
					if c.format == format.FormatJSON {
						return c.failure(exitUnavailable, upperFirst(text), nil)
					}
					return errorf(exitUnavailable, "%s", text)
				}
				return c.answer(fmt.Sprintf("%s enabled on node %s", upperFirst(pluginsAre(c.args)), c.node), nil)
			},
		},
		changePlugins("enable", "Turns on MQTT, STOMP or the event exchange; for other plugins it succeeds if their function is built in", "Enabling"),
		changePlugins("disable", "Turns off MQTT, STOMP or the event exchange; other plugins keep working, as implicitly enabled", "Disabling"),
		changePlugins("set", "Enables plugins, and lists all others as implicitly enabled", "Enabling"),
		unsupportedCommand("directories", group, "Not supported: Warren has no plugin files", "", 0, 0, nil,
			"Warren has no plugin files; 'rabbitmq-plugins list' shows what is built in", toolPlugins).
			with(flag{"offline", 0, flagBool}, flag{"online", 0, flagBool}),
	}
}

func pluginPattern(c *call) string {
	if len(c.args) == 0 {
		return ".*"
	}
	return c.args[0]
}

// pluginsAre returns "plugin a is" or "plugins a, b are".
func pluginsAre(names []string) string {
	if len(names) == 1 {
		return "plugin " + names[0] + " is"
	}
	return "plugins " + strings.Join(names, ", ") + " are"
}

func upperFirst(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

// missingPlugins returns those of names whose function is not built into Warren.
func missingPlugins(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(builtInPlugins(), name) })
}

// pluginStatus returns the status text for the legend of "list", and the marker of an enabled plugin: [E*] if the node is running, and
// otherwise [E ].
func pluginStatus(ctx context.Context, c *call) (legend, sign string, err error) {
	var status admin.NodeStatus
	client, err := c.client(ctx)
	if err == nil {
		status, err = admin.Status.Ask(ctx, client, admin.None{})
	}
	switch {
	case ctx.Err() != nil:
		return "", "", err
	case err != nil:
		return "[failed to contact " + c.node + " - status not shown]", "[E ]", nil
	case !status.Running:
		return "* = running on " + c.node, "[E ]", nil
	}
	return "* = running on " + c.node, "[E*]", nil
}

// listPlugins implements "rabbitmq-plugins list". In a plugin's marker, E means explicitly enabled, e implicitly enabled, and * running.
func listPlugins(ctx context.Context, c *call) error {
	m, err := policy.NewMatcher(pluginPattern(c))
	if err != nil {
		return errorf(exitUsage, "the pattern is not a regular expression: %v", err)
	}
	explicit, err := c.explicitPlugins()
	if err != nil {
		return err
	}
	// Unlike the other plugins, those of protocols can be off. listed are the protocol plugins that this machine's lists name, and on are
	// those that really serve. The stamp plugins, which add a time or a node's name to each message, and eventPlugin work only if they are
	// enabled by name, and are otherwise left out of the output.
	listed, on := c.enabledProtocols(ctx)
	explicit = append(explicit, listed...)
	for _, name := range stampPlugins() {
		if slices.Contains(c.listedPlugins(), name) {
			explicit = append(explicit, name)
		}
	}
	off := func(name string) bool {
		return slices.Contains(info.ProtocolPlugins(), name) && !slices.Contains(on, name) && !slices.Contains(explicit, name)
	}
	var names []string
	for _, name := range builtInPlugins() {
		if off(name) && c.set["implicitly-enabled"] || slices.Contains(stampPlugins(), name) && !slices.Contains(explicit, name) {
			continue
		}
		if ok, err := m.Match(name); err != nil {
			return errorf(exitUsage, "%v", err)
		} else if ok && (!c.set["enabled"] || slices.Contains(explicit, name)) && (name != eventPlugin || slices.Contains(explicit, name)) {
			names = append(names, name)
		}
	}
	forPrograms := c.format == format.FormatJSON || c.format == format.FormatErlang
	if c.set["minimal"] && !forPrograms {
		return c.lines(names)
	}
	status, sign, err := pluginStatus(ctx, c)
	if err != nil {
		return err
	}
	var lines []string
	if !c.set["quiet"] && !c.set["silent"] {
		lines = []string{" Configured: E = explicitly enabled; e = implicitly enabled", " | Status: " + status, " |/"}
	}
	width := 0
	for _, name := range names {
		width = max(width, len(name))
	}
	plugins := format.List{}
	for _, name := range names {
		sign := sign
		switch {
		case off(name):
			sign = "[  ]"
		case !slices.Contains(explicit, name):
			sign = strings.ToLower(sign)
		case slices.Contains(listed, name) && !slices.Contains(on, name):
			sign = "[E ]"
		}
		lines = append(lines, fmt.Sprintf("%s %-*s %s", sign, width, name, Version))
		plugins = append(plugins, c.pluginRecord(name, sign))
	}
	if !forPrograms {
		return c.lines(lines)
	}
	state, detail := "running", "normal"
	if c.conn == nil { // no connection to the node was made
		state = "node_down"
	}
	for _, flag := range []string{"verbose", "minimal"} {
		if c.set[flag] {
			detail = flag
		}
	}
	all := format.Record(pairs("status", format.Atom(state), "format", format.Atom(detail), "plugins", plugins))
	if c.format == format.FormatErlang {
		return c.term(all)
	}
	return c.printJSON(all)
}

// pluginRecord describes a plugin for the JSON and Erlang formatters. sign is its marker in the text output, such as [E*].
func (c *call) pluginRecord(name, sign string) format.Record {
	record := pairs("name", format.Atom(name))
	if c.set["minimal"] {
		return format.Record(record)
	}
	enabled, running := map[byte]format.Atom{'E': "enabled", 'e': "implicit", ' ': "not_enabled"}[sign[1]], sign[2] == '*'
	runningVersion := ""
	if running {
		runningVersion = Version
	}
	record = append(record, pairs("enabled", enabled, "running", running, "version", Version, "running_version", runningVersion)...)
	if c.set["verbose"] {
		record = append(record, pairs("description", format.Chars("Built into Warren"), "dependencies", format.List{})...)
	}
	return format.Record(record)
}

// changePlugins builds the command enable, disable or set. doing is the verb of its banner.
func changePlugins(name, summary, doing string) command {
	return command{
		name: name, tools: []string{toolPlugins}, group: "Plugin Management", summary: summary,
		usage: "<plugin1> [ <plugin2>] [--all] [--offline] [--online]",
		flags: []flag{{"all", 0, flagBool}, {"offline", 0, flagBool}, {"online", 0, flagBool}}, most: anyNumber,
		banner: func(c *call) []string { return append([]string{doing + " plugins on node " + c.node + ":"}, c.args...) },
		run: func(ctx context.Context, c *call) error {
			if len(c.args) == 0 && !c.set["all"] && name != "set" {
				return errorf(exitUsage, "name a plugin")
			}
			if missing := missingPlugins(c.args); name != "disable" && len(missing) > 0 {
				hint := ""
				if slices.Contains(missing, "rabbitmq_sharding") {
					hint = ". The exchange type x-modulus-hash is built in: if you need only that, leave rabbitmq_sharding out"
				}
				return errorf(exitSoftware, "Warren has no plugins, and the function of %s is not built in%s", strings.Join(missing, ", "), hint)
			}
			if named := c.set["all"] || slices.Contains(c.args, eventPlugin); named || name == "set" {
				if err := c.switchEventExchange(ctx, named && name != "disable"); err != nil {
					return err
				}
			}
			if err := c.updatePluginList(ctx, name != "disable"); err != nil || name != "disable" {
				return err
			}
			for _, p := range httpPlugins {
				if c.set["all"] || slices.Contains(c.args, p.name) {
					print(c.env.Stderr, fmt.Sprintf("Warning: the port of %s stays open until the node starts with %s.tcp = none\n", p.serves, p.group))
				}
			}
			return nil
		},
	}
}

// updatePluginList adds the plugins on the command line to the saved list of explicitly enabled plugins, or removes them. It also turns the
// protocols among them on or off.
func (c *call) updatePluginList(ctx context.Context, enabled bool) error {
	before, err := c.explicitPlugins()
	if err != nil {
		return err
	}
	// now is the new list. A plugin that is named, or covered by --all, is added or removed; but --all enables no stamp plugin, since those
	// change every message. Any other plugin stays as it was, except that "set" removes it.
	now := slices.DeleteFunc(builtInPlugins(), func(name string) bool {
		if c.set["all"] && !(enabled && slices.Contains(stampPlugins(), name)) || slices.Contains(c.args, name) {
			return !enabled
		}
		return c.command.name == "set" || !slices.Contains(before, name)
	})
	var unsaved error
	text := "Plugin configuration unchanged."
	if !slices.Equal(now, before) {
		text = "The list of explicitly enabled plugins has changed. What is built in keeps working."
		if len(protocolPlugins(c.args)) > 0 {
			text = "The list of explicitly enabled plugins has changed."
		}
		unsaved = c.savePlugins(now)
		if unsaved != nil {
			// This is no error yet: most plugins work without the list, and a container's start script must not fail because of them.
			text = "Plugin configuration unchanged: " + unsaved.Error()
		}
	}
	if unsaved == nil && slices.Contains(now, metricsPlugin) && !slices.Contains(before, metricsPlugin) {
		text = "The list of explicitly enabled plugins has changed. " +
			"If the node serves the metrics on its loopback interface only, restart the node to apply the change of " + metricsPlugin + "."
	}
	// A stamp plugin works only if the saved list names it, so a failure to save such a change is an error.
	for _, name := range stampPlugins() {
		switch changed := slices.Contains(now, name) != slices.Contains(before, name); {
		case changed && unsaved != nil:
			return errorf(exitSoftware, "the list of plugins cannot be written: %v; run the command as a user who may write it", unsaved)
		case changed:
			text = "The list of explicitly enabled plugins has changed. Restart the node to apply the change of " + name + "."
		}
	}
	if err := c.switchProtocols(ctx, unsaved); err != nil {
		return err
	}
	return c.message(text)
}
