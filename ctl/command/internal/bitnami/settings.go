package bitnami

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"warren/dataplane/broker/config"
)

// The first user of Bitnami's image, unless its variables name another.
const (
	defaultUser     = "user"
	defaultPassword = "bitnami"
)

// translation collects the settings that an Environment stands for. The Environment's maps are keyed by a variable's name without the
// prefix RABBITMQ_: values has the variable's value, and names the full name under which it was set.
type translation struct {
	Environment
	settings []config.Variable
	faults   error
}

// Settings translates the variables into configuration settings. The error names each variable whose value Bitnami's image would refuse
// too.
func (e Environment) Settings() ([]config.Variable, error) {
	t := &translation{Environment: e}
	t.translateFirstUser()
	t.translateCluster()
	t.translateLimits()
	t.translateListeners()
	t.translateLDAP()
	return t.settings, t.faults
}

// add sets a configuration key, and records the variable that caused the setting.
func (t *translation) add(key, value, variable string) {
	t.settings = append(t.settings, config.Variable{Name: t.names[variable], Setting: config.Setting{Key: key, Value: value}})
}

// addFrom sets a key to the value of a variable, or to the fallback if the variable is unset. If both are empty, it sets nothing.
func (t *translation) addFrom(key, variable, fallback string) {
	if value := cmp.Or(t.values[variable], fallback); value != "" {
		t.add(key, value, variable)
	}
}

// boolValue parses a boolean variable. It returns the fallback if the variable is unset or invalid, and records an error if it is invalid.
func (t *translation) boolValue(variable string, fallback bool) bool {
	switch strings.ToLower(t.values[variable]) {
	case "":
		return fallback
	case "yes", "true", "1":
		return true
	case "no", "false", "0":
		return false
	}
	t.fail(variable, "is neither yes nor no")
	return fallback
}

func (t *translation) fail(variable, fault string) {
	value := strconv.Quote(t.values[variable])
	// never print the content: RABBITMQ_LOAD_DEFINITIONS_FILE may mistakenly name a file with passwords
	if strings.HasSuffix(t.names[variable], "_FILE") {
		value = "the content of its file"
	}
	t.faults = errors.Join(t.faults, fmt.Errorf("environment variable %s: %s %s", t.names[variable], value, fault))
}

// writtenForBitnami reports whether the container was certainly written for Bitnami's image, and so expects that image's first user. Other variables,
// such as RABBITMQ_VHOST, prove nothing: they may come from a file that the container shares with its applications.
func (e Environment) writtenForBitnami() bool {
	signs := []string{"USERNAME", "PASSWORD", "NODE_TYPE", "CLUSTER_NODE_NAME", "MANAGEMENT_ALLOW_WEB_ACCESS"}
	hasOwnCookie := strings.HasPrefix(e.names["ERL_COOKIE"], prefix+"ERL_COOKIE") // the older name, RABBITMQ_ERLANG_COOKIE, is RabbitMQ's too
	return e.hasVolume || hasOwnCookie || slices.ContainsFunc(signs, func(name string) bool { return e.values[name] != "" })
}

func (t *translation) translateFirstUser() {
	if t.writtenForBitnami() {
		t.addFrom("default_user", "USERNAME", defaultUser)
		t.addFrom("default_pass", "PASSWORD", defaultPassword)
	}
	t.addFrom("default_vhost", "VHOST", "")
	for i, name := range strings.Fields(t.values["VHOSTS"]) {
		t.add("warren.default_vhosts."+strconv.Itoa(i+1), name, "VHOSTS")
	}
	t.boolValue("MANAGEMENT_ALLOW_WEB_ACCESS", false) // only validated here; LoopbackUsersSetting applies it
	if t.boolValue("LOAD_DEFINITIONS", false) {
		t.addFrom("load_definitions", "DEFINITIONS_FILE", filepath.Join(t.root, "app/load_definition.json"))
		if t.values["PASSWORD"] != "" {
			t.add("warren.load_definitions.add_default_user", "true", "PASSWORD")
		}
	}
}

// LoopbackUsersSetting returns the loopback_users setting for the first user of c, if RABBITMQ_MANAGEMENT_ALLOW_WEB_ACCESS is set.
func (e Environment) LoopbackUsersSetting(c *config.Config) []config.Variable {
	const variable = "MANAGEMENT_ALLOW_WEB_ACCESS"
	t := &translation{Environment: e}
	if e.values[variable] != "" {
		t.add("loopback_users."+strings.ReplaceAll(c.DefaultUser, ".", `\.`), strconv.FormatBool(!t.boolValue(variable, false)), variable)
	}
	return t.settings
}

// LoopbackPassword returns the password that may be used only over loopback: Bitnami's default, or "" if the operator has chosen that
// password or allowed it from other hosts. The rule concerns the password and not a user, because the variables do not show which password
// a user has: the cluster may have been formed with other variables, or by another node.
func (e Environment) LoopbackPassword() string {
	t := translation{Environment: e}
	if !e.writtenForBitnami() || e.values["PASSWORD"] == defaultPassword || t.boolValue("MANAGEMENT_ALLOW_WEB_ACCESS", false) {
		return ""
	}
	return defaultPassword
}

// PasswordWarning says why the first user of a new cluster could not log in as the operator may expect, or returns "".
func (e Environment) PasswordWarning(c *config.Config) string {
	switch {
	case e.joinsCluster():
		return ""
	case c.LoadsDefinitions() && e.values["PASSWORD"] != "" && !c.DefinitionsAddUser:
		return e.names["PASSWORD"] + " has no effect, because the users come from the definitions; " +
			"to create the first user as well, set warren.load_definitions.add_default_user = true"
	case !c.LoadsDefinitions() && c.DefaultPassword == defaultPassword && e.LoopbackPassword() != "":
		return fmt.Sprintf("in a new cluster, the user %s gets the default password of Bitnami's image, which works only within the container; "+
			"set RABBITMQ_PASSWORD before the first start, or RABBITMQ_MANAGEMENT_ALLOW_WEB_ACCESS=true", c.DefaultUser)
	}
	return ""
}

// joinsCluster reports whether the node is to join the cluster of another. A node of the type stats, which is the default, joins none.
func (e Environment) joinsCluster() bool {
	return e.values["CLUSTER_NODE_NAME"] != "" && strings.HasPrefix(e.values["NODE_TYPE"], "queue-")
}

func (t *translation) translateCluster() {
	if !slices.Contains([]string{"", "stats", "queue-disc", "queue-ram"}, t.values["NODE_TYPE"]) {
		t.fail("NODE_TYPE", "is not one of stats, queue-disc, queue-ram")
	}
	if t.joinsCluster() {
		t.addFrom("cluster_formation.classic_config.nodes.1", "CLUSTER_NODE_NAME", "")
		t.add("warren.cluster_formation.join_only", "true", "CLUSTER_NODE_NAME")
	}
	t.addFrom("cluster_partition_handling", "CLUSTER_PARTITION_HANDLING", "")
	if t.boolValue("CLUSTER_REBALANCE", false) {
		t.add("warren.auto_rebalance", "true", "CLUSTER_REBALANCE")
	}
}

// relativeLimit is the form {mem_relative, 1.0} of RABBITMQ_DISK_FREE_LIMIT.
var relativeLimit = regexp.MustCompile(`^\{\s*mem_relative\s*,\s*(\S+?)\s*\}$`)

func (t *translation) translateLimits() {
	if relative := relativeLimit.FindStringSubmatch(t.values["DISK_FREE_LIMIT"]); relative != nil {
		t.add("disk_free_limit.relative", relative[1], "DISK_FREE_LIMIT")
	} else if limit := strings.Trim(t.values["DISK_FREE_LIMIT"], `"`); limit != "" {
		t.add("disk_free_limit.absolute", limit, "DISK_FREE_LIMIT")
	}
	t.addFrom("disk_free_limit.relative", "DISK_FREE_RELATIVE_LIMIT", "")
	t.addFrom("disk_free_limit.absolute", "DISK_FREE_ABSOLUTE_LIMIT", "") // the last setting wins

	const watermark = "VM_MEMORY_HIGH_WATERMARK"
	number, isPercentage := strings.CutSuffix(t.values[watermark], "%")
	share, err := strconv.ParseFloat(number, 64)
	switch {
	case err == nil && isPercentage:
		t.add("vm_memory_high_watermark.relative", fmt.Sprint(share/100), watermark)
	case err == nil && strings.Contains(number, "."):
		t.addFrom("vm_memory_high_watermark.relative", watermark, "")
	default:
		t.addFrom("vm_memory_high_watermark.absolute", watermark, "")
	}
}

// hasTLS reports whether a group of variables, such as SSL_, names any file.
func (e Environment) hasTLS(group string) bool {
	return e.values[group+"CACERTFILE"]+e.values[group+"CERTFILE"]+e.values[group+"KEYFILE"] != ""
}

// managementHasTLS reports whether the HTTP API uses TLS. Without certificate files of its own, it shares those of the AMQP listener.
func (e Environment) managementHasTLS() bool { return e.hasTLS("SSL_") || e.hasTLS("MANAGEMENT_SSL_") }

func (t *translation) translateListeners() {
	if t.hasTLS("SSL_") {
		t.addFrom("listeners.ssl.default", "NODE_SSL_PORT_NUMBER", "5671")
		t.tls("ssl_options.", "SSL_", "verify_none", false)
	}
	if !t.managementHasTLS() {
		t.addFrom("management.tcp.ip", "MANAGEMENT_BIND_IP", "")
		t.addFrom("management.tcp.port", "MANAGEMENT_PORT_NUMBER", "")
		return
	}
	t.addFrom("management.ssl.ip", "MANAGEMENT_BIND_IP", "")
	t.addFrom("management.ssl.port", "MANAGEMENT_SSL_PORT_NUMBER", "15671")
	t.tls("management.ssl.", "MANAGEMENT_SSL_", "verify_peer", true)
}

// tls translates the variables that begin with group into the settings that begin with keys. verify is the default of the setting verify,
// and needsCertificate that of fail_if_no_peer_cert if peers are verified. A file that the group does not name is taken from the SSL_
// variables.
func (t *translation) tls(keys, group, verify string, needsCertificate bool) {
	for _, file := range []string{"CACERTFILE", "CERTFILE", "KEYFILE"} {
		t.addFrom(keys+strings.ToLower(file), group+file, t.values["SSL_"+file])
	}
	t.addFrom(keys+"depth", group+"DEPTH", "")
	t.addFrom(keys+"verify", group+"VERIFY", verify)
	verifies := cmp.Or(t.values[group+"VERIFY"], verify) == "verify_peer"
	const required = "FAIL_IF_NO_PEER_CERT"
	t.add(keys+strings.ToLower(required), strconv.FormatBool(t.boolValue(group+required, needsCertificate && verifies)), group+required)
}

// translateLDAP translates the variables for LDAP.
func (t *translation) translateLDAP() {
	if !t.boolValue("ENABLE_LDAP", false) {
		return
	}
	t.add("auth_backends.1", "ldap", "ENABLE_LDAP")
	t.add("auth_backends.2", "internal", "ENABLE_LDAP")
	for i, server := range strings.FieldsFunc(t.values["LDAP_SERVERS"], func(c rune) bool { return strings.ContainsRune(",; ", c) }) {
		t.add("auth_ldap.servers."+strconv.Itoa(i+1), server, "LDAP_SERVERS")
	}
	t.addFrom("auth_ldap.port", "LDAP_SERVERS_PORT", "")
	t.addFrom("auth_ldap.user_dn_pattern", "LDAP_USER_DN_PATTERN", "")
	if t.boolValue("LDAP_TLS", false) {
		t.add("auth_ldap.use_ssl", "true", "LDAP_TLS")
	}
}
