package command

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// The plugins of other protocols are built in like the rest, but they open ports, so they are off until they are enabled.

// builtInPlugins are all names that rabbitmq-plugins takes.
func builtInPlugins() []string {
	return slices.Sorted(slices.Values(slices.Concat(info.Plugins(), info.ProtocolPlugins(), stampPlugins())))
}

// stampPlugins change every message, so they are on only where they are named. A node reads them when its process starts.
func stampPlugins() []string { return []string{config.PluginTimestamp, config.PluginRoutingNode} }

// listedNames are those of RabbitMQ's list and of that of rabbitmq-plugins.
func listedNames(configFile string, env Env) []string {
	_, names, _, _ := rabbitPlugins(configFile, env) // the start reports a list that cannot be read
	own, _ := (&call{env: env}).explicitPlugins()    // and so does rabbitmq-plugins
	return slices.Concat(names, own)
}

// protocolPlugins are those of names that open ports.
func protocolPlugins(names []string) []string {
	return slices.DeleteFunc(info.ProtocolPlugins(), func(name string) bool { return !slices.Contains(names, name) })
}

// enabledProtocols returns the plugins of protocols that this machine's lists name, and those that are on. Only the node
// knows of listeners in its configuration; if it cannot be asked, the lists have to do.
func (c *call) enabledProtocols(ctx context.Context) (listed, on []string) {
	listed = protocolPlugins(listedNames("", c.env))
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
			slices.Contains(stampPlugins(), name) && slices.Contains(listedNames("", c.env), name)
	})
}

// protocolChange is what the command line of enable, disable or set asks of the protocols.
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

// switchProtocols opens and closes ports through the node. If that does not run, the list of plugins is enough.
// unsaved is why that list could not be written; nil if it was.
func (c *call) switchProtocols(ctx context.Context, unsaved error) error {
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
		c.warnOfListed(change.Disable)
		return nil
	}
	_, before := c.enabledProtocols(ctx)
	on, err := admin.SwitchPlugins.Ask(ctx, c.dialled, change)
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
	c.warnOfListed(change.Disable)
	return nil
}

// warnOfListed names the disabled plugins that RabbitMQ's own list enables again at the next start.
func (c *call) warnOfListed(disabled []string) {
	source, names, _, _ := rabbitPlugins("", c.env) // the node reports a list that cannot be read
	for _, name := range disabled {
		if slices.Contains(names, name) {
			c.warn(fmt.Sprintf("%s is on again when the node starts, until you take it out of %s", name, source))
		}
	}
}
