package bitnami

import (
	"maps"
	"strings"

	"warren/dataplane/base/files/textfile"
)

// unsupported maps the variables of Bitnami's image for which Warren has no setting to the reason.
var unsupported = map[string]string{
	"BITNAMI_DEBUG":                       "log.level sets what is logged",
	"RABBITMQ_CLUSTER_REBALANCE_ATTEMPTS": "the cluster rebalances for as long as it has to",
	"RABBITMQ_COMBINED_CERT_PATH":         "warren.internode.tls names the files for TLS between nodes",
	"RABBITMQ_COMMUNITY_PLUGINS":          "Warren has no plugins; 'rabbitmq-plugins list' shows what is built in",
	"RABBITMQ_FORCE_BOOT":                 "a node starts as soon as a majority of its cluster runs; see 'warren recover'",
	"RABBITMQ_HASHED_PASSWORD":            "set RABBITMQ_PASSWORD, or load definitions that have the hash",
	"RABBITMQ_SECURE_PASSWORD":            "the password is never written to a file",
	"RABBITMQ_ULIMIT_NOFILES":             "the node uses the container's hard limit of open files",
	"RABBITMQ_UPDATE_PASSWORD":            "RABBITMQ_PASSWORD applies to a new cluster only; use 'rabbitmqctl change_password'",
}

// Ignored maps each variable that is set and has no effect to the reason.
func (e Environment) Ignored() map[string]string {
	ignored := map[string]string{}
	if e.getenv == nil {
		return ignored
	}
	for variable, reason := range unsupported {
		for _, name := range []string{variable, variable + "_FILE"} {
			if e.getenv(name) != "" {
				ignored[name] = reason
			}
		}
	}
	if e.writtenForBitnami() && e.getenv(prefix+"USE_LONGNAME") != "" { // RabbitMQ has this variable too, and its operator always sets it
		ignored[prefix+"USE_LONGNAME"] = "a node's name may be short or long"
	}
	// names maps each supported variable, without the prefix RABBITMQ_, to the full name under which the container has set it.
	for name, given := range e.names {
		if reason := e.whyIgnored(name); reason != "" {
			ignored[given] = reason
		}
	}
	return ignored
}

// whyIgnored returns the reason why a supported variable has no effect in combination with the other variables, or "" if it has an effect.
func (e Environment) whyIgnored(name string) string {
	t := translation{Environment: e}
	// replacements maps RabbitMQ's variables to Bitnami's for the same setting. RabbitMQ's variable wins if both are set.
	replacements := map[string]string{"DEFAULT_USER": "USERNAME", "DEFAULT_PASS": "PASSWORD", "DEFAULT_VHOST": "VHOST", "ERLANG_COOKIE": "ERL_COOKIE"}
	maps.Copy(replacements, bitnamiNames)
	for stronger, weaker := range replacements {
		if value := e.getenv(prefix + stronger); weaker == name && value != "" && value != e.values[name] {
			return prefix + stronger + " is set"
		}
	}
	switch {
	case name == "NODE_TYPE" && e.values[name] == "queue-ram":
		return "every node keeps its data on disk, so the type counts as queue-disc"
	case name == "CLUSTER_NODE_NAME" && !e.joinsCluster():
		return "only a node with RABBITMQ_NODE_TYPE=queue-disc joins another"
	case name == "DEFINITIONS_FILE" && !t.boolValue("LOAD_DEFINITIONS", false):
		return "RABBITMQ_LOAD_DEFINITIONS is not yes"
	case name == "PLUGINS" && e.Getenv(prefix+"ENABLED_PLUGINS") != "rabbitmq_prometheus,"+e.values[name]:
		return "another list of plugins is given"
	case strings.HasPrefix(name, "LDAP_") && !t.boolValue("ENABLE_LDAP", false):
		return "RABBITMQ_ENABLE_LDAP is not yes"
	case (strings.HasPrefix(name, "SSL_") || name == "NODE_SSL_PORT_NUMBER") && !e.hasTLS("SSL_"),
		strings.HasPrefix(name, "MANAGEMENT_SSL_") && !e.managementHasTLS():
		return "no variable names a certificate"
	case name == "MANAGEMENT_PORT_NUMBER" && e.managementHasTLS():
		return "the HTTP API has TLS, on RABBITMQ_MANAGEMENT_SSL_PORT_NUMBER"
	}
	return ""
}

// UnsupportedWarnings returns warnings, in whole sentences, about things that Bitnami's image would do for this container and Warren does not.
func (e Environment) UnsupportedWarnings(internodeTLS bool) (texts []string) {
	if e.getenv == nil {
		return nil
	}
	scripts, err := textfile.Find(e.root, "docker-entrypoint-initdb.d/*.sh")
	if err != nil {
		texts = append(texts, "No script in docker-entrypoint-initdb.d is run, and the scripts cannot be listed: "+err.Error()+".")
	}
	for _, script := range scripts {
		texts = append(texts, "The script "+script+" is not run. Run it in the container after 'rabbitmqctl await_startup', or load definitions.")
	}
	if e.hasTLS("SSL_") && !internodeTLS {
		texts = append(texts, "RABBITMQ_SSL_CERTFILE turns on TLS for clients only. For TLS between nodes, set warren.internode.tls.")
	}
	return texts
}
