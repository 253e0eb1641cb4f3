package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/server/launch"
	"warren/dataplane/base/files/textfile"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// Warren has no plugins, but a node that replaces RabbitMQ reads RabbitMQ's list of enabled plugins. This file turns on the built-in
// features that the list names, and warns where the node will behave differently than the list suggests.

// eventPlugin is built in, but off until it is enabled, because its events reveal the activity of all virtual hosts.
const eventPlugin = "rabbitmq_event_exchange"

// metricsPlugin, if listed, opens the metrics port to other hosts. A node checks for it only when its process starts.
const metricsPlugin = "rabbitmq_prometheus"

// trustStorePlugin makes RabbitMQ require a certificate from every TLS client. In Warren, the trust_store settings turn that on.
const trustStorePlugin = "rabbitmq_trust_store"

var (
	erlangComment = regexp.MustCompile(`%[^\r\n]*`)
	pluginName    = regexp.MustCompile(`[a-z][\w@]*`)
)

// readEnabledPlugins applies RabbitMQ's list of enabled plugins to s: it turns on the event exchange, MQTT and STOMP if they are listed. It
// returns a warning for each plugin whose feature Warren lacks, and for each port that is open although its plugin is not listed. It fails
// if the trust store plugin is listed without a directory. enabled is the result of listedPluginNames.
func readEnabledPlugins(s *launch.Config, enabled []string, env Env) (warnings []config.Warning, err error) {
	source, names, listed, err := rabbitPlugins(s.ConfigFile, env)
	if err != nil {
		return nil, err
	}
	if slices.Contains(names, trustStorePlugin) && s.Config.UsesClientTLS() && s.Config.ClientTLS.TrustStore == "" {
		return nil, fmt.Errorf("%s: %s without trust_store.directory is not supported; name the directory with the trusted certificates",
			source, trustStorePlugin)
	}
	for _, name := range missingPlugins(slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == trustStorePlugin })) {
		warnings = append(warnings, config.Warning{File: source, Line: 1, Text: name + " has no effect: " + whyNoPlugin(name)})
	}
	if listed {
		for _, text := range portsWithoutPlugin(s.Config, names) {
			warnings = append(warnings, config.Warning{File: source, Line: 1, Text: text})
		}
	}
	configFile := s.ConfigFile
	s.ListedPlugins = func() (launch.Plugins, error) {
		now, err := listedPluginNames(configFile, env)
		return featuresOfPlugins(now), err
	}
	on := featuresOfPlugins(enabled)
	s.Config.EventExchange, s.Config.Plugins = on.EventExchange, on.Protocols
	s.Config.Stamps.EnablePlugins(enabled)
	return warnings, nil
}

// featuresOfPlugins returns the features that the named plugins turn on.
func featuresOfPlugins(names []string) launch.Plugins {
	return launch.Plugins{Protocols: protocolPlugins(names), EventExchange: slices.Contains(names, eventPlugin)}
}

// rabbitPlugins reads RabbitMQ's list of enabled plugins. source names the variable or file, and listed is false if there is no list.
func rabbitPlugins(configFile string, env Env) (source string, names []string, listed bool, err error) {
	if text := env.Getenv("RABBITMQ_ENABLED_PLUGINS"); text != "" {
		return "environment variable RABBITMQ_ENABLED_PLUGINS", pluginName.FindAllString(text, -1), true, nil
	}
	source = enabledPluginsFile(configFile, env)
	names, listed, err = readPluginList(source)
	return source, names, listed, err
}

// readPluginList reads a file with a list of plugins, if the file exists.
func readPluginList(file string) (names []string, exists bool, err error) {
	content, exists, err := textfile.ReadOptional(file)
	if err != nil {
		return nil, false, fmt.Errorf("read the list of enabled plugins: %w", err)
	}
	if names, err = pluginNames(content); err != nil {
		return nil, false, fmt.Errorf("read the list of enabled plugins in %s: %w", file, err)
	}
	return names, exists, nil
}

// pluginNames reads a list of plugins, in RabbitMQ's format or with one name in each line.
func pluginNames(content []byte) ([]string, error) {
	text := erlangComment.ReplaceAllString(string(textfile.Decode(content)), "")
	if err := textfile.CheckValue(text); err != nil {
		return nil, err
	}
	return pluginName.FindAllString(text, -1), nil
}

// httpPlugins are the plugins that open a port in RabbitMQ, each with those that depend on it.
var httpPlugins = []struct {
	name, group, serves string
	dependents          []string
	listeners           func(*config.Config) config.HTTP
}{
	{"rabbitmq_management", "management", "the HTTP API and the console", []string{
		"rabbitmq_federation_management", "rabbitmq_shovel_management", "rabbitmq_stream_management", "rabbitmq_top", "rabbitmq_tracing",
	}, func(c *config.Config) config.HTTP { return c.Management.HTTP }},
	{metricsPlugin, "prometheus", "the metrics", nil, func(c *config.Config) config.HTTP {
		if c.Prometheus.Unrequested { // other hosts cannot reach the port
			return config.HTTP{}
		}
		return c.Prometheus.HTTP
	}},
}

// portsWithoutPlugin says which ports are open although RabbitMQ would not open them with these plugins, and how to close each.
func portsWithoutPlugin(c *config.Config, enabled []string) (texts []string) {
	for _, p := range httpPlugins {
		if slices.ContainsFunc(enabled, func(name string) bool { return name == p.name || slices.Contains(p.dependents, name) }) {
			continue
		}
		const open = "%s is not listed, but port %d serves %s; to close it, %s"
		if port := p.listeners(c).TCP.Port; port != 0 {
			texts = append(texts, fmt.Sprintf(open, p.name, port, p.serves, "set "+p.group+".tcp = none"))
		}
		if port := p.listeners(c).SSL.Port; port != 0 {
			texts = append(texts, fmt.Sprintf(open, p.name, port, p.serves, "remove "+p.group+".ssl.port and set "+p.group+".tcp = none"))
		}
	}
	return texts
}

// enabledPluginsFile is the file that the environment names, or the one beside the configuration.
func enabledPluginsFile(configFile string, env Env) string {
	if named := env.Getenv("RABBITMQ_ENABLED_PLUGINS_FILE"); named != "" {
		return named
	}
	if configFile != "" {
		beside := filepath.Join(filepath.Dir(configFile), "enabled_plugins")
		if _, err := os.Lstat(beside); !errors.Is(err, os.ErrNotExist) {
			return beside
		}
	}
	if env.Etc == "" {
		return ""
	}
	return filepath.Join(env.Etc, "rabbitmq", "enabled_plugins")
}

func whyNoPlugin(name string) string {
	if strings.Contains(name, "rabbitmq_stream") {
		return "Warren speaks AMQP, MQTT and STOMP only, so clients of the stream protocol cannot connect"
	}
	return "Warren has no plugins, and this function is not built in"
}

// defaultPlugins returns the plugins that count as explicitly enabled until rabbitmq-plugins first changes the list.
func defaultPlugins() []string {
	return slices.DeleteFunc(info.Plugins(), func(name string) bool {
		return name == eventPlugin || name == metricsPlugin || name == info.PluginAMQP10
	})
}

// switchEventExchange asks the node to create or delete the event exchange. If the node is not running, it will read the saved list of
// plugins when it starts.
func (c *call) switchEventExchange(ctx context.Context, on bool) error {
	if c.set["offline"] {
		return nil
	}
	if err := c.requireRunning(ctx); err != nil {
		if c.set["online"] {
			return err
		}
		return nil
	}
	return admin.SetEventExchange.Do(ctx, c.conn, admin.Switch{On: on})
}
