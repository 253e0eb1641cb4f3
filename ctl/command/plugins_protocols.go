package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// This file handles the RabbitMQ plugins for further protocols, such as MQTT and STOMP. They are built into Warren, but they open ports, so
// they are off until rabbitmq-plugins enables them.

// builtInPlugins returns all plugin names that rabbitmq-plugins accepts.
func builtInPlugins() []string {
	return slices.Sorted(slices.Values(slices.Concat(info.Plugins(), info.ProtocolPlugins(), stampPlugins())))
}

// stampPlugins returns the plugins that stamp each message with a time or a node's name. They change every message, so they are on only if
// listed explicitly. A node checks for them only when its process starts.
func stampPlugins() []string { return []string{config.PluginTimestamp, config.PluginRoutingNode} }

// listedPluginNames returns the plugins of two lists: RabbitMQ's own list of enabled plugins, and the list that Warren's rabbitmq-plugins
// saves. If only one list is readable, it returns that list's plugins with the error.
func listedPluginNames(configFile string, env Env) ([]string, error) {
	_, names, _, ofRabbitMQ := rabbitPlugins(configFile, env)
	own, ofWarren := (&call{env: env}).explicitPlugins()
	return slices.Concat(names, own), cmp.Or(ofRabbitMQ, ofWarren)
}

// listedPlugins is listedPluginNames for a tool, which only warns of an unreadable list, and does so once.
func (c *call) listedPlugins() []string {
	names, err := listedPluginNames("", c.env)
	if err != nil && !c.warnedOfPluginList {
		c.warnedOfPluginList = true
		c.warn(err.Error() + "; its plugins are left out here")
	}
	return names
}

// protocolPlugins returns the protocol plugins among names.
func protocolPlugins(names []string) []string {
	return slices.DeleteFunc(info.ProtocolPlugins(), func(name string) bool { return !slices.Contains(names, name) })
}

// enabledProtocols returns the protocol plugins that this machine's lists name, and those that are actually on. A listener in the node's
// configuration also turns a protocol on, so the node is asked; if it does not answer, on is derived from the lists.
func (c *call) enabledProtocols(ctx context.Context) (listed, on []string) {
	listed = protocolPlugins(c.listedPlugins())
	on = info.WithNeededPlugins(listed)
	if c.set["offline"] {
		return listed, on
	}
	if client, err := c.client(ctx); err == nil {
		if status, err := admin.Status.Ask(ctx, client, admin.None{}); err == nil {
			on = status.Plugins
		}
	}
	return listed, on
}

// disabledPlugins are those of names that are not built in, or are off.
func (c *call) disabledPlugins(ctx context.Context, names []string) []string {
	var on []string
	if len(protocolPlugins(names)) > 0 {
		_, on = c.enabledProtocols(ctx)
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.Contains(info.Plugins(), name) || slices.Contains(on, name) ||
			slices.Contains(stampPlugins(), name) && slices.Contains(c.listedPlugins(), name)
	})
}

// protocolChange returns the protocols that the command line of enable, disable or set turns on and off.
func (c *call) protocolChange() (change admin.PluginSwitch) {
	for _, name := range info.ProtocolPlugins() {
		switch named := c.set["all"] || slices.Contains(c.args, name); {
		case named && c.command.name != "disable":
			change.Enable = append(change.Enable, name)
		case named || c.command.name == "set":
			change.Disable = append(change.Disable, name)
		}
	}
	return change
}

// switchProtocols asks the node to open and close the protocols' ports. If the node is not running, it will read the saved list of plugins
// when it starts. unsaved is the error from saving that list, or nil.
func (c *call) switchProtocols(ctx context.Context, unsaved error) error {
	// byName are the protocol plugins that the command line names. With --all or "set", change can have others too.
	change, byName := c.protocolChange(), protocolPlugins(c.args)
	if len(change.Enable)+len(change.Disable) == 0 {
		return nil
	}
	var unreachable error
	if !c.set["offline"] {
		unreachable = c.requireRunning(ctx)
	}
	switch offline := c.set["offline"] || unreachable != nil; {
	case unreachable != nil && c.set["online"]:
		return unreachable
	case offline && unsaved != nil && len(byName) > 0:
		return errorf(exitSoftware, "the list of plugins cannot be written: %v; run the command as a user who may write it", unsaved)
	case offline:
		c.warnIfReenabledAtStart(change.Disable)
		return nil
	}
	_, before := c.enabledProtocols(ctx)
	on, err := admin.SwitchPlugins.Ask(ctx, c.conn, change)
	if err != nil {
		return err
	}
	if unsaved != nil && (len(byName) > 0 || !slices.Equal(before, on)) {
		c.warn("the change lasts until the node stops, since the list of plugins cannot be written")
	}
	for _, name := range change.Disable {
		if slices.Contains(on, name) && !slices.Contains(info.WithNeededPlugins(change.Enable), name) {
			c.warn(name + " stays on: the node's configuration has a listener for it, or another plugin needs it")
		}
	}
	c.warnIfReenabledAtStart(change.Disable)
	return nil
}

// warnIfReenabledAtStart warns of disabled plugins that RabbitMQ's own list will enable again at the node's next start.
func (c *call) warnIfReenabledAtStart(disabled []string) {
	source, names, _, _ := rabbitPlugins("", c.env) // the node reports a list that cannot be read
	for _, name := range disabled {
		if slices.Contains(names, name) {
			c.warn(fmt.Sprintf("%s is on again when the node starts, until you take it out of %s", name, source))
		}
	}
}
