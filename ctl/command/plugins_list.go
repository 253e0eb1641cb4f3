package command

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"warren/ctl/admin/locate"
	"warren/ctl/command/internal/outfile"
)

// pluginsFile returns the file in which rabbitmq-plugins lists the explicitly enabled plugins. Normally that is Warren's own file, with one
// name per line. If that cannot be created, as in the read-only pods of RabbitMQ's Cluster Operator, it is RABBITMQ_ENABLED_PLUGINS_FILE,
// in RabbitMQ's format, and ofRabbitMQ is true.
func (c *call) pluginsFile() (file string, ofRabbitMQ bool) {
	if c.env.Etc == "" {
		return "", false
	}
	own := filepath.Join(c.env.Etc, "warren", "enabled_plugins")
	named := c.env.Getenv("RABBITMQ_ENABLED_PLUGINS_FILE")
	ownUsable := unix.Access(own, unix.F_OK) == nil || unix.Access(filepath.Dir(own), unix.W_OK) == nil
	// RabbitMQ's file is of no use if it cannot be written, or if RABBITMQ_ENABLED_PLUGINS overrides it.
	if ownUsable || unix.Access(named, unix.W_OK) != nil || c.env.Getenv("RABBITMQ_ENABLED_PLUGINS") != "" {
		return own, false
	}
	return named, true
}

// explicitPlugins reads the list of explicitly enabled plugins. If no list has been saved, it returns the default list.
func (c *call) explicitPlugins() ([]string, error) {
	file, _ := c.pluginsFile()
	names, exists, err := readPluginList(file)
	if err == nil && !exists {
		return defaultPlugins(), nil
	}
	return names, err
}

// savePlugins writes the list of explicitly enabled plugins. In RabbitMQ's file, it keeps the entries for plugins that are not built into
// Warren. It fails for a temporary node, because the list belongs to the host's own node.
func (c *call) savePlugins(names []string) error {
	if c.isTemporaryNode() {
		return errors.New("a temporary node takes its plugins from RABBITMQ_ENABLED_PLUGINS, and keeps no list")
	}
	file, ofRabbitMQ := c.pluginsFile()
	forNode := outfile.New{Mode: 0o644, OwnerFrom: []string{filepath.Dir(file)}} // a node does not start with a list that it cannot read
	if !ofRabbitMQ {
		return outfile.Write(file, []byte(strings.Join(names, "\n")+"\n"), forNode)
	}
	before, err := c.explicitPlugins()
	if err != nil {
		return err
	}
	names = slices.Concat(names, missingPlugins(before))
	return outfile.Write(file, []byte("["+strings.Join(names, ",")+"].\n"), forNode)
}

// isTemporaryNode reports whether the command is for a temporary node on this machine.
func (c *call) isTemporaryNode() bool {
	return c.env.LocalNodes != nil &&
		slices.ContainsFunc(c.env.LocalNodes(), func(e locate.Entry) bool { return e.Node == c.node && e.Temporary })
}
