package command

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/textfile"
)

// pluginsFile is where rabbitmq-plugins lists the plugins that are explicitly enabled. That is Warren's own file, with
// one name in a line. Where that cannot be made, as in the read-only pods of RabbitMQ's Cluster Operator, it is the
// file that the environment names, in RabbitMQ's format.
func (c *call) pluginsFile() (file string, ofRabbitMQ bool) {
	if c.env.Etc == "" {
		return "", false
	}
	own := filepath.Join(c.env.Etc, "warren", "enabled_plugins")
	named := c.env.Getenv("RABBITMQ_ENABLED_PLUGINS_FILE")
	ownUsable := unix.Access(own, unix.F_OK) == nil || unix.Access(filepath.Dir(own), unix.W_OK) == nil
	if ownUsable || unix.Access(named, unix.W_OK) != nil || c.env.Getenv("RABBITMQ_ENABLED_PLUGINS") != "" {
		return own, false
	}
	return named, true
}

// explicitPlugins are the usual ones, until the list is changed.
func (c *call) explicitPlugins() ([]string, error) {
	file, _ := c.pluginsFile()
	text, err := textfile.Read(file)
	if errors.Is(err, os.ErrNotExist) {
		return usualPlugins(), nil
	} else if err != nil {
		return nil, fmt.Errorf("read the list of enabled plugins: %w", err)
	}
	names, err := pluginNames(text)
	if err != nil {
		return nil, fmt.Errorf("read the list of enabled plugins in %s: %w", file, err)
	}
	return names, nil
}

// savePlugins replaces the built-in plugins of the list.
func (c *call) savePlugins(names []string) error {
	file, ofRabbitMQ := c.pluginsFile()
	if !ofRabbitMQ {
		return os.WriteFile(file, []byte(strings.Join(names, "\n")+"\n"), 0o644)
	}
	before, err := c.explicitPlugins()
	if err != nil {
		return err
	}
	names = slices.Concat(names, missingPlugins(before))
	return os.WriteFile(file, []byte("["+strings.Join(names, ",")+"].\n"), 0o644)
}
