package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

func withEnvironment(text string, variables ...string) (*Config, []Warning, error) {
	values := map[string]string{}
	for _, v := range variables {
		name, value, _ := strings.Cut(v, "=")
		values[name] = value
	}
	return Read(Sources{Files: []File{{"f", []byte(text)}}, Getenv: func(name string) string { return values[name] }})
}

func TestListenAddresses(t *testing.T) {
	const arguments = "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="
	for _, c := range []struct {
		text      string
		variables []string
		want      string // AMQP, then between nodes
		warnings  int
	}{
		{"distribution.listener.interface = 127.0.0.1", []string{"RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "RABBITMQ_NODE_PORT=5790"},
			"[127.0.0.1:5790] 127.0.0.1:25672", 0},
		{"", []string{"NODE_IP_ADDRESS=::1"}, "[[::1]:5672] 0.0.0.0:25672", 0},
		{"", []string{"RABBITMQ_NODE_IP_ADDRESS=auto", "RABBITMQ_NODE_PORT=1", "RABBITMQ_DIST_PORT=2"}, "[1] 0.0.0.0:2", 0},
		{"listeners.tcp.1 = 7", []string{"RABBITMQ_NODE_PORT=1"}, "[7] 0.0.0.0:25672", 1},
		{"warren.internode.listen = 10.0.0.1:7\ndistribution.listener.interface = 127.0.0.1", nil, "[5672] 10.0.0.1:7", 1},
		{"[{kernel, [{inet_dist_use_interface, {127,0,0,1}}]}].", nil, "[5672] 127.0.0.1:25672", 0},
		{"[{kernel, [{inet_dist_use_interface, {0,0,0,0,0,0,0,1}}]}].", nil, "[5672] [0:0:0:0:0:0:0:1]:25672", 0},
		{"", []string{arguments + `+S 2 -kernel inet_dist_use_interface {127,0,0,1} -rabbit tcp_listeners [{"127.0.0.1", 7}] heartbeat 5`},
			"[127.0.0.1:7] 127.0.0.1:25672", 1},
	} {
		got, warnings, err := withEnvironment(c.text, c.variables...)
		if err != nil {
			t.Errorf("%q with %q: %v", c.text, c.variables, err)
		} else if text := fmt.Sprint(got.Listeners, got.Internode.Listen); text != c.want || len(warnings) != c.warnings {
			t.Errorf("%q with %q: got %s and the warnings %v; want %s and %d", c.text, c.variables, text, warnings, c.want, c.warnings)
		}
	}
	if got := mustParse(t, "prometheus.tcp.listener = 127.0.0.1:7").Prometheus.TCP; got != (Listener{Host: "127.0.0.1", Port: 7}) {
		t.Errorf("the metrics listen on %v", got)
	}
}

func TestRestrictionsThatAreRefused(t *testing.T) {
	const listener = "listeners.ssl.1 = 5671\nssl_options.certfile = c\nssl_options.keyfile = k\n"
	const directory = "auth_backends.1 = ldap\nauth_ldap.servers.1 = a\n"
	for _, c := range []struct{ text, variable, want string }{
		{"", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-proto_dist inet_tls", "set warren.internode.tls"},
		{"", "RABBITMQ_SERVER_START_ARGS=-config /etc/other", "-config is not supported"},
		{"", "RABBITMQ_NODE_PORT=x", "is not a port"},
		{listener + "trust_store.refresh_interval = 30", "", "without trust_store.directory"},
		{listener + "trust_store.providers.1 = http\ntrust_store.url = https://a", "", "other than file is not supported"},
		{listener + "ssl_options.crl_check = peer", "", "needs ssl_options.verify = verify_peer"},
		{"auth_backends.1 = http\nauth_http.ssl_options.crl_check = true", "", "needs revocation lists"},
		{"auth_backends.1 = http\nauth_http.ssl_options.cacerts.1 = x", "", "certificates come from files"},
		{"[{rabbit, [{tcp_listen_options, [{ip, {127,0,0,1}}]}]}].", "", "listeners.tcp"},
		{`[{rabbit, [{ssl_listeners, [1]}, {ssl_options, [{certfile, "c"}, {sni_hosts, [{"a", [{verify, verify_peer}]}]}]}]}].`, "", "sni_hosts"},
		{"credential_validator.validation_backend = my_module", "", "is not one of"},
		{"credential_validator.validation_backend = " + ValidatorPattern, "", "needs credential_validator.regexp"},
		{"credential_validator.validation_backend = " + ValidatorMinLength + "\ndefault_pass = abc", "", "minimum required password length is 5"},
		{"default_permissions.read = (", "", "is not a regular expression"},
		{directory, "", "add the line auth_ldap.queries.vhost_access = {constant, true}"},
		{"auth_backends.1 = cache\nauth_cache.cached_backend = ldap\nauth_ldap.servers.1 = a", "", "vhost_access"},
		{"auth_backends.1.authn = internal\nauth_backends.1.authz = ldap\nauth_ldap.servers.1 = a", "", "vhost_access"},
		{"auth_ldap.queries.resource_acess = {constant, false}", "", `did you mean "auth_ldap.queries.resource_access"`},
		{"auth_ldap.use_startls = true", "", `did you mean "auth_ldap.use_starttls"`},
		{"auth_http.topic_pth = http://a", "", `did you mean "auth_http.topic_path"`},
		{"[{rabbitmq_auth_backend_ldap, [{resource_acess_query, {constant, false}}]}].", "", "resource_access_query"},
		{directory + "auth_ldap.dn_lookup_attribute = uid", "", "needs auth_ldap.dn_lookup_base"},
		{directory + "auth_ldap.other_bind.user_dn = cn=a", "", "must be set together"},
		{directory + `auth_ldap.queries.vhost_access = {in_group_nested, "cn=a"}`, "", "needs auth_ldap.group_lookup_base"},
		{directory + `auth_ldap.queries.vhost_access = {'or', [{member_of, "cn=a"}]}`, "", "is not a query that Warren knows"},
		{directory + `auth_ldap.queries.vhost_access = {string, "true"}`, "", "is not a query that Warren knows"},
		{directory + `auth_ldap.queries.tags = [administrator]`, "", "expected {TAG, QUERY}"},
	} {
		if _, _, err := withEnvironment(c.text, c.variable); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q with %q: got %v, want an error with %q", c.text, c.variable, err, c.want)
		}
	}
}

func TestRestrictionsInErlangTerms(t *testing.T) {
	c := mustParse(t, `[
	  {rabbit, [{ssl_listeners, [5671]}, {vhost_max, 0}, {ranch_connection_max, 9}, {runtime_parameters, [{limits, [{<<"shovel">>, 2}]}]},
	    {ssl_options, [{certfile, "c"}, {keyfile, "k"}, {crl_check, peer}, {crl_cache, {ssl_crl_hash_dir, {internal, [{dir, "/crl"}]}}}]}]},
	  {rabbitmq_trust_store, [{directory, "/trusted"}, {refresh_interval, {seconds, 30}}]},
	  {rabbitmq_auth_backend_ldap, [{other_bind, anon},
	    {ssl_options, [{server_name_indication, "dc"}, {crl_check, true}, {crl_cache, {ssl_crl_cache, {internal, [{http, 5000}]}}}]},
	    {vhost_access_query, {'not', {in_group, "cn=it's #$(1),dc=x"}}},
	    {resource_access_query, {for, [{permission, read, {match, {string, "${name}"}, "^a\\."}}]}},
	    {tag_queries, [{administrator, {'and', [{constant, true}, {equals, "a", {attribute, "${user_dn}", "ou"}}]}}]}]}
	].`)
	lists := RevocationLists{[]string{"/crl"}, 5 * time.Second}
	l := c.Auth.LDAP
	got := []any{c.ClientTLS.TrustStore, c.ClientTLS.FailIfNoPeerCert, c.ClientTLS.RevocationLists, l.TLS.RevocationLists, l.TLS.ServerName,
		c.Quotas.Vhosts, c.Quotas.Parameters["shovel"], c.ConnectionMax, l.OtherBind, l.VHostQuery.Parts[0].Texts, l.ResourceQuery.String()}
	want := []any{"/trusted", true, lists, lists, "dc", 0, 2, 9, LDAPBind{Anonymous: true}, []string{"cn=it's #$(1),dc=x", "member"},
		`{for, [{"permission", "read", {match, {string, "${name}"}, {string, "^a\\."}}}]}`}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
	checkSettings(t, c)
}

func TestPasswordValidators(t *testing.T) {
	length, pattern := Passwords{Validator: ValidatorMinLength, MinLength: 3}, Passwords{Validator: ValidatorPattern, Pattern: "[[:digit:]]"}
	for password, want := range map[string][2]bool{"": {false, false}, "ab": {false, false}, "abc": {true, false}, "a1": {false, true}} {
		if got := [2]bool{length.Check(password) == nil, pattern.Check(password) == nil}; got != want {
			t.Errorf("%q passes the validators %v, want %v", password, got, want)
		}
	}
}
