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

// translation collects the settings that an Environment stands for.
type translation struct {
	Environment
	settings []config.Variable
	faults   error
}

// Settings returns what the variables say about the configuration. The error names each variable with a value that Bitnami's image
// refuses, too.
func (e Environment) Settings() ([]config.Variable, error) {
	t := &translation{Environment: e}
	t.firstUser()
	t.cluster()
	t.limits()
	t.listeners()
	t.directory()
	return t.settings, t.faults
}

// add sets a key because of a variable.
func (t *translation) add(key, value, variable string) {
	t.settings = append(t.settings, config.Variable{Name: t.names[variable], Setting: config.Setting{Key: key, Value: value}})
}

// pass gives a key the value of a variable, or else the fallback unless that is empty.
func (t *translation) pass(key, variable, fallback string) {
	if value := cmp.Or(t.values[variable], fallback); value != "" {
		t.add(key, value, variable)
	}
}

// yes reads a variable that is yes or no.
func (t *translation) yes(variable string, fallback bool) bool {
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
	if strings.HasSuffix(t.names[variable], "_FILE") { // RABBITMQ_LOAD_DEFINITIONS_FILE may be taken for the name of a file with passwords
		value = "the content of its file"
	}
	t.faults = errors.Join(t.faults, fmt.Errorf("environment variable %s: %s %s", t.names[variable], value, fault))
}

// meant reports whether the container was surely written for Bitnami's image, and so expects its first user. Other variables, such as
// RABBITMQ_VHOST, may come from a file that the container shares with its applications.
func (e Environment) meant() bool {
	signs := []string{"USERNAME", "PASSWORD", "NODE_TYPE", "CLUSTER_NODE_NAME", "MANAGEMENT_ALLOW_WEB_ACCESS"}
	hasOwnCookie := strings.HasPrefix(e.names["ERL_COOKIE"], prefix+"ERL_COOKIE") // the older name, RABBITMQ_ERLANG_COOKIE, is RabbitMQ's too
	return e.hasVolume || hasOwnCookie || slices.ContainsFunc(signs, func(name string) bool { return e.values[name] != "" })
}

func (t *translation) firstUser() {
	if t.meant() {
		t.pass("default_user", "USERNAME", defaultUser)
		t.pass("default_pass", "PASSWORD", defaultPassword)
	}
	t.pass("default_vhost", "VHOST", "")
	for i, name := range strings.Fields(t.values["VHOSTS"]) {
		t.add("warren.default_vhosts."+strconv.Itoa(i+1), name, "VHOSTS")
	}
	t.yes("MANAGEMENT_ALLOW_WEB_ACCESS", false) // for its fault; see Access
	if t.yes("LOAD_DEFINITIONS", false) {
		t.pass("load_definitions", "DEFINITIONS_FILE", filepath.Join(t.root, "app/load_definition.json"))
		if t.values["PASSWORD"] != "" {
			t.add("warren.load_definitions.add_default_user", "true", "PASSWORD")
		}
	}
}

// Access returns the setting that says from where the first user of a configuration may log in, if the variable says so.
func (e Environment) Access(c *config.Config) []config.Variable {
	const variable = "MANAGEMENT_ALLOW_WEB_ACCESS"
	t := &translation{Environment: e}
	if e.values[variable] != "" {
		t.add("loopback_users."+strings.ReplaceAll(c.DefaultUser, ".", `\.`), strconv.FormatBool(!t.yes(variable, false)), variable)
	}
	return t.settings
}

// LoopbackPassword returns the default password, unless the operator has chosen it or allowed it from other hosts. The rule is about the
// password and not about a user, because the variables do not tell which password a user has: the cluster may have been formed with
// other variables, or by another node.
func (e Environment) LoopbackPassword() string {
	t := translation{Environment: e}
	if !e.meant() || e.values["PASSWORD"] == defaultPassword || t.yes("MANAGEMENT_ALLOW_WEB_ACCESS", false) {
		return ""
	}
	return defaultPassword
}

// PasswordWarning says why the first user of a new cluster could not log in as the operator may expect, or returns "".
func (e Environment) PasswordWarning(c *config.Config) string {
	switch {
	case e.joins():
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

// joins reports whether the node is to join the cluster of another. A node of the type stats, which is the default, joins none.
func (e Environment) joins() bool {
	return e.values["CLUSTER_NODE_NAME"] != "" && strings.HasPrefix(e.values["NODE_TYPE"], "queue-")
}

func (t *translation) cluster() {
	if !slices.Contains([]string{"", "stats", "queue-disc", "queue-ram"}, t.values["NODE_TYPE"]) {
		t.fail("NODE_TYPE", "is not one of stats, queue-disc, queue-ram")
	}
	if t.joins() {
		t.pass("cluster_formation.classic_config.nodes.1", "CLUSTER_NODE_NAME", "")
		t.add("warren.cluster_formation.join_only", "true", "CLUSTER_NODE_NAME")
	}
	t.pass("cluster_partition_handling", "CLUSTER_PARTITION_HANDLING", "")
	if t.yes("CLUSTER_REBALANCE", false) {
		t.add("warren.auto_rebalance", "true", "CLUSTER_REBALANCE")
	}
}

// relativeLimit is the form {mem_relative, 1.0} of RABBITMQ_DISK_FREE_LIMIT.
var relativeLimit = regexp.MustCompile(`^\{\s*mem_relative\s*,\s*(\S+?)\s*\}$`)

func (t *translation) limits() {
	if relative := relativeLimit.FindStringSubmatch(t.values["DISK_FREE_LIMIT"]); relative != nil {
		t.add("disk_free_limit.relative", relative[1], "DISK_FREE_LIMIT")
	} else if limit := strings.Trim(t.values["DISK_FREE_LIMIT"], `"`); limit != "" {
		t.add("disk_free_limit.absolute", limit, "DISK_FREE_LIMIT")
	}
	t.pass("disk_free_limit.relative", "DISK_FREE_RELATIVE_LIMIT", "")
	t.pass("disk_free_limit.absolute", "DISK_FREE_ABSOLUTE_LIMIT", "") // the last one counts

	const watermark = "VM_MEMORY_HIGH_WATERMARK"
	number, isPercentage := strings.CutSuffix(t.values[watermark], "%")
	share, err := strconv.ParseFloat(number, 64)
	switch {
	case err == nil && isPercentage:
		t.add("vm_memory_high_watermark.relative", fmt.Sprint(share/100), watermark)
	case err == nil && strings.Contains(number, "."):
		t.pass("vm_memory_high_watermark.relative", watermark, "")
	default:
		t.pass("vm_memory_high_watermark.absolute", watermark, "")
	}
}

// hasTLS reports whether a group of variables, such as SSL_, names any file.
func (e Environment) hasTLS(group string) bool {
	return e.values[group+"CACERTFILE"]+e.values[group+"CERTFILE"]+e.values[group+"KEYFILE"] != ""
}

// managementHasTLS is also true if only the AMQP listener has files, which the HTTP API then shares.
func (e Environment) managementHasTLS() bool { return e.hasTLS("SSL_") || e.hasTLS("MANAGEMENT_SSL_") }

func (t *translation) listeners() {
	if t.hasTLS("SSL_") {
		t.pass("listeners.ssl.default", "NODE_SSL_PORT_NUMBER", "5671")
		t.tls("ssl_options.", "SSL_", "verify_none", false)
	}
	if !t.managementHasTLS() {
		t.pass("management.tcp.ip", "MANAGEMENT_BIND_IP", "")
		t.pass("management.tcp.port", "MANAGEMENT_PORT_NUMBER", "")
		return
	}
	t.pass("management.ssl.ip", "MANAGEMENT_BIND_IP", "")
	t.pass("management.ssl.port", "MANAGEMENT_SSL_PORT_NUMBER", "15671")
	t.tls("management.ssl.", "MANAGEMENT_SSL_", "verify_peer", true)
}

// tls translates a group of variables. The last two arguments are its defaults.
func (t *translation) tls(keys, group, verify string, needsCertificate bool) {
	for _, file := range []string{"CACERTFILE", "CERTFILE", "KEYFILE"} {
		t.pass(keys+strings.ToLower(file), group+file, t.values["SSL_"+file])
	}
	t.pass(keys+"depth", group+"DEPTH", "")
	t.pass(keys+"verify", group+"VERIFY", verify)
	verifies := cmp.Or(t.values[group+"VERIFY"], verify) == "verify_peer"
	const required = "FAIL_IF_NO_PEER_CERT"
	t.add(keys+strings.ToLower(required), strconv.FormatBool(t.yes(group+required, needsCertificate && verifies)), group+required)
}

func (t *translation) directory() {
	if !t.yes("ENABLE_LDAP", false) {
		return
	}
	t.add("auth_backends.1", "ldap", "ENABLE_LDAP")
	t.add("auth_backends.2", "internal", "ENABLE_LDAP")
	for i, server := range strings.FieldsFunc(t.values["LDAP_SERVERS"], func(c rune) bool { return strings.ContainsRune(",; ", c) }) {
		t.add("auth_ldap.servers."+strconv.Itoa(i+1), server, "LDAP_SERVERS")
	}
	t.pass("auth_ldap.port", "LDAP_SERVERS_PORT", "")
	t.pass("auth_ldap.user_dn_pattern", "LDAP_USER_DN_PATTERN", "")
	if t.yes("LDAP_TLS", false) {
		t.add("auth_ldap.use_ssl", "true", "LDAP_TLS")
	}
}
