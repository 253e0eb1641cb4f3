// Package bitnami translates the environment of a container that was written for Bitnami's image of RabbitMQ.
//
// That image has variables of its own, from which its scripts write RabbitMQ's configuration. Here some of them become RabbitMQ's
// variables ([Environment.Getenv]), most become settings below the configuration files ([Environment.Settings]), and the rest are reported
// as having no effect ([Environment.Ignored]). Package volume knows the image's places for data.
package bitnami

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren/dataplane/base/files/textfile"
)

const prefix = "RABBITMQ_"

// Environment is the variables and files of a container. Its zero value has none.
type Environment struct {
	// values holds each variable's value under its current name, without the prefix. names holds, under the same key, the full name that
	// the container actually used, which may be an older one or end in _FILE.
	values, names map[string]string
	getenv        func(string) string
	root          string
	hasVolume     bool
}

// variables lists the variables of Bitnami's image that Warren honours, without the prefix. Each entry is the current name, followed by any
// older names.
func variables() []string {
	return []string{
		"USERNAME", "PASSWORD", "VHOST", "VHOSTS", "LOAD_DEFINITIONS", "DEFINITIONS_FILE", "CONF_FILE", "PLUGINS",
		"NODE_NAME", "NODE_TYPE", "CLUSTER_NODE_NAME", "ERL_COOKIE ERLANG_COOKIE", "CLUSTER_PARTITION_HANDLING", "CLUSTER_REBALANCE",
		"DISK_FREE_RELATIVE_LIMIT", "DISK_FREE_ABSOLUTE_LIMIT", "DISK_FREE_LIMIT", "VM_MEMORY_HIGH_WATERMARK",
		"NODE_PORT_NUMBER", "NODE_SSL_PORT_NUMBER", "SSL_CACERTFILE SSL_CACERT_FILE", "SSL_CERTFILE SSL_CERT_FILE", "SSL_KEYFILE SSL_KEY_FILE",
		"SSL_DEPTH", "SSL_VERIFY", "SSL_FAIL_IF_NO_PEER_CERT",
		"MANAGEMENT_BIND_IP MANAGER_BIND_IP", "MANAGEMENT_PORT_NUMBER MANAGER_PORT_NUMBER", "MANAGEMENT_ALLOW_WEB_ACCESS",
		"MANAGEMENT_SSL_PORT_NUMBER", "MANAGEMENT_SSL_CACERTFILE", "MANAGEMENT_SSL_CERTFILE", "MANAGEMENT_SSL_KEYFILE",
		"MANAGEMENT_SSL_DEPTH", "MANAGEMENT_SSL_VERIFY", "MANAGEMENT_SSL_FAIL_IF_NO_PEER_CERT",
		"ENABLE_LDAP", "LDAP_TLS", "LDAP_SERVERS LDAP_SERVER", "LDAP_SERVERS_PORT LDAP_SERVER_PORT", "LDAP_USER_DN_PATTERN",
	}
}

// Read collects the variables of a container whose file system begins at root. hasVolume says that a volume is mounted where Bitnami's
// image keeps its data. As in that image, NAME_FILE names a file with the value of NAME, and takes precedence. The error lists such files
// that have no usable value; the Environment still holds the other variables.
func Read(getenv func(string) string, root string, hasVolume bool) (e Environment, faults error) {
	e = Environment{values: map[string]string{}, names: map[string]string{}, getenv: getenv, root: root, hasVolume: hasVolume}
	for _, line := range variables() {
		names := strings.Fields(line)
		for _, name := range slices.Backward(names) {
			given, value := prefix+name, getenv(prefix+name)
			if file := getenv(given + "_FILE"); file != "" {
				var err error
				given += "_FILE"
				value, err = ValueInFile(given, file)
				faults = errors.Join(faults, err)
			}
			if value != "" {
				e.values[names[0]], e.names[names[0]] = value, given
			}
		}
	}
	return e, faults
}

// ValueInFile reads the file that a variable with the suffix _FILE names. An empty file is an error, because a publicly known default would
// otherwise apply.
func ValueInFile(variable, file string) (string, error) {
	content, err := textfile.Read(file)
	if err != nil {
		return "", fmt.Errorf("%s: %w; name a file that holds only the value, and that user %d can read", variable, err, os.Getuid())
	}
	value := strings.TrimRight(string(textfile.Decode(content)), "\r\n")
	if err := textfile.CheckValue(value); err != nil {
		return "", fmt.Errorf("%s: %s: %w", variable, file, err)
	}
	if value == "" {
		return "", fmt.Errorf("%s: %s is empty; write the value into it", variable, file)
	}
	return value, nil
}

// Names returns the sorted names of the variables that are set, as the container spells them. It leaves out the cookie's older name, which
// is RabbitMQ's, too.
func (e Environment) Names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Values(e.names)), func(name string) bool { return name == prefix+"ERLANG_COOKIE" })
}

// Translates reports whether a variable is among those that an Environment from Read translates.
func (e Environment) Translates(variable string) bool {
	name := strings.TrimPrefix(variable, prefix)
	return e.getenv != nil && slices.ContainsFunc(variables(), func(line string) bool { return slices.Contains(strings.Fields(line), name) })
}

// bitnamiNames maps RabbitMQ's variables to Bitnami's names for them.
var bitnamiNames = map[string]string{"NODENAME": "NODE_NAME", "NODE_PORT": "NODE_PORT_NUMBER", "CONFIG_FILE": "CONF_FILE"}

// Getenv looks up a variable in an Environment that Read returned. If a variable of RabbitMQ is not set, Getenv falls back to Bitnami's
// equivalent variable or file.
func (e Environment) Getenv(variable string) string {
	name, ofRabbitMQ := strings.CutPrefix(variable, prefix)
	if own := e.getenv(variable); own != "" || !ofRabbitMQ {
		return own
	}
	switch name {
	case "ADVANCED_CONFIG_FILE":
		return e.file("advanced.config")
	case "CONF_ENV_FILE":
		return e.file("rabbitmq-env.conf")
	case "ENABLED_PLUGINS_FILE":
		return e.file("enabled_plugins")
	case "ENABLED_PLUGINS":
		if listed := e.values["PLUGINS"]; listed != "" && e.Getenv(prefix+"ENABLED_PLUGINS_FILE") == "" {
			return "rabbitmq_prometheus," + listed
		}
	case "CONFIG_FILE":
		return cmp.Or(e.values[bitnamiNames[name]], e.file("rabbitmq.conf"))
	}
	return e.values[bitnamiNames[name]]
}

// file returns the path of a configuration file, or "" if there is none. The first directory wins, because Bitnami's image copies it over
// the second. A directory that cannot be searched counts as containing the file, so that the node reports the error instead of starting
// without its settings.
func (e Environment) file(name string) string {
	for _, dir := range []string{"bitnami/rabbitmq/conf", "opt/bitnami/rabbitmq/etc/rabbitmq"} {
		path := filepath.Join(e.root, dir, name)
		if found, err := textfile.Find(e.root, filepath.Join(dir, name)); e.getenv != nil && (err != nil || len(found) > 0) {
			return path
		}
	}
	return ""
}

// CustomFile is the file whose lines are added to the configuration, or "" if there is none.
func (e Environment) CustomFile() string { return e.file("custom.conf") }

// Cookie returns the cookie and the name of the variable that supplied it. Both are empty if no variable did.
func (e Environment) Cookie() (cookie, variable string) {
	return e.values["ERL_COOKIE"], e.names["ERL_COOKIE"]
}
