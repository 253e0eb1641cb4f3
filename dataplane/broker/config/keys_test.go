package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// mustParse reads a file that has no fault and deserves no warning.
func mustParse(t *testing.T, lines ...string) *Config {
	t.Helper()
	c, warnings, err := Parse("f", []byte(strings.Join(lines, "\n")))
	if err != nil || len(warnings) > 0 {
		t.Fatalf("%q: error %v, warnings %v", lines, err, warnings)
	}
	return c
}

func refused(t *testing.T, text, want string) {
	t.Helper()
	if _, _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%q: %v, want %q", clip(text), err, want)
	}
}

// everythingInUse opens a listener with TLS for each group of keys, and asks each login service.
const everythingInUse = "listeners.ssl.used = 7001\nssl_options.certfile = c\nmanagement.ssl.port = 7002\nprometheus.ssl.port = 7003\n" +
	"web_mqtt.ssl.port = 7004\nweb_stomp.ssl.port = 7005\nauth_backends.7 = ldap\nauth_backends.8 = http\nauth_backends.9 = oauth2"

// refusedInUse is refused for a fault that stops a node only if something uses its group of keys.
func refusedInUse(t *testing.T, text, want string) {
	t.Helper()
	_, _, err := Read(Sources{Files: []File{{"f", []byte(text)}, {"use", []byte(everythingInUse)}}})
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%q: %v, want %q", clip(text), err, want)
	}
}

// changed are the settings of c that an empty file does not have.
func changed(c *Config) []Setting {
	usual := Default().Settings()
	return slices.DeleteFunc(c.Settings(), func(s Setting) bool { return slices.Contains(usual, s) })
}

// Both tables are searched from the top. No line hides a later one, least of all a warning a refusal.
func TestNoKeyIsHidden(t *testing.T) {
	p := &parser{table: keys()}
	example := func(name string) []string { return splitKey(strings.ReplaceAll(name, "*", "x")) }
	seen := map[string]bool{}
	for _, k := range p.table {
		if found, _, _ := p.find(example(k.name)); found.name != k.name || seen[k.name] {
			t.Errorf("%s is hidden by %s", k.name, found.name)
		}
		seen[k.name] = true
	}
	for _, f := range foreignKeys() {
		if own, _, ok := p.find(example(f.name)); ok {
			t.Errorf("%s is said to have no effect, but %s has one", f.name, own.name)
		}
		if found, _ := findForeign(foreignKeys(), example(f.name)); found.name != f.name {
			t.Errorf("%s is hidden by %s", f.name, found.name)
		}
	}
}

// Every key that is shown has a field of its own: setting it changes what it shows, and nothing else.
func TestEveryKeyHasItsOwnField(t *testing.T) {
	values := []string{
		"4999", "7", "2000000", "0.25", "true", "false", "7s", "127.0.0.1:7", "127.0.0.1", "/a", "https://a/${username}", "a=b", "json", "post",
		"debug", "random", "verify_peer", "common_name", "email", "verify_none", "anon", "{constant, false}", "[{a, {constant, true}}]",
		"rabbit_password_hashing_md5", ValidatorPattern, "quorum", "always",
		"policymaker", "9000", "$D0", "tcp", "rfc5424", "local0", "binary", "idp_initiated",
	}
	follows := map[string]string{"auth_oauth2.resource_server_id": "auth_oauth2.scope_prefix", "definitions.https.url": "definitions.import_backend"}
	exempt := []string{"default_pass", "auth_oauth2.scope_prefix", "cluster_partition_handling"} // hidden; shown with another; fixed
	exempt = append(exempt, "web_stomp.tcp.listener", "web_mqtt.tcp.listener")                   // shown as an address and a port
	for _, k := range keys() {
		set := func(value string) ([]Setting, error) {
			p := &parser{c: Default(), plainPortGiven: map[*HTTP]bool{}}
			if err := k.set(p, "", value); err != nil {
				return nil, err
			}
			return slices.DeleteFunc(changed(p.c), func(s Setting) bool { return s.Key == follows[k.name] }), nil
		}
		if k.show == nil || strings.Contains(k.name, "*") || slices.Contains(exempt, k.name) {
			continue
		}
		var got []Setting
		var err error
		for i := 0; i < len(values) && len(got) == 0; i++ {
			got, err = set(values[i])
		}
		if err != nil && strings.Contains(err.Error(), `only "none"`) {
			continue
		}
		if len(got) != 1 || got[0].Key != k.name {
			t.Errorf("%s changes %v", k.name, got)
		}
	}
}

// What would let in more clients than the file says, if it were ignored, keeps the node from starting.
func TestProtectionIsNotDropped(t *testing.T) {
	for _, line := range []string{
		"auth_oauth2.resource_servers.1.resource_server_type = a",
	} {
		refusedInUse(t, line, "is not supported")
	}
	for _, group := range []string{"management.ssl", "prometheus.ssl"} {
		listener := fmt.Sprintf("%[1]s.port = 443\n%[1]s.certfile = c\n%[1]s.keyfile = k\n", group)
		refused(t, listener+group+".fail_if_no_peer_cert = true", "needs "+group+".verify = verify_peer")
		refused(t, listener+group+".verify = verify_peer", "needs "+group+".cacertfile")
		checkSettings(t, mustParse(t, listener, group+".verify = verify_peer", group+".cacertfile = a", group+".fail_if_no_peer_cert = true"))
	}
}

func TestConsumerTimeout(t *testing.T) {
	for text, want := range map[string]time.Duration{"1": time.Millisecond, "31622400000": 366 * day, "undefined": 0} {
		c := mustParse(t, "consumer_timeout = "+text)
		if c.ConsumerTimeout != want {
			t.Errorf("%s is %v", text, c.ConsumerTimeout)
		}
		checkSettings(t, c)
	}
	refused(t, "consumer_timeout = 9223372036855", "is not a number") // would wrap round
}

func TestLogKeys(t *testing.T) {
	for text, change := range map[string]func(*Log){
		"log.console = off\nlog.file = a.log":          func(l *Log) { l.Console, l.File = false, "a.log" },
		"log.console.formatter = json":                 func(l *Log) { l.ConsoleJSON = true },
		"log.dir = /l\nlog.file.formatter = json":      func(l *Log) { l.Dir, l.FileJSON = "/l", true },
		"log.file = a\nlog.file = false\nlog.dir = /l": func(*Log) {},
		"log.dir = /l\nlog.file = false\nlog.file = a": func(l *Log) { l.Dir, l.File = "/l", "a" },
		"log.file.rotation.size = 500000":              func(l *Log) { l.MaxSize = 500000 },
		"log.file.rotation.count = 3":                  func(l *Log) { l.MaxFiles = 3 },
	} {
		c, want := mustParse(t, text), defaultLog()
		change(&want)
		if c.Log != want {
			t.Errorf("%q: %+v, want %+v", text, c.Log, want)
		}
		checkSettings(t, c)
	}
	refused(t, "log.file.formatter = xml", "neither plaintext nor json")
}

// The cache stands for the services behind it, part by part; lists count by their numbers.
func TestAuthBackends(t *testing.T) {
	c := mustParse(t,
		"auth_backends.10 = internal", "auth_backends.2 = cache", "auth_backends.3.authn = internal", "auth_backends.3.authz = cache",
		"auth_cache.cached_backend.authn = ldap", "auth_cache.cached_backend.authz = oauth2",
		"auth_ldap.servers.10 = b", "auth_ldap.servers.9 = a", "auth_ldap.user_dn_pattern = ${username}",
		"auth_oauth2.resource_server_id = r", "auth_oauth2.issuer = https://a",
	)
	want := []AuthBackend{{BackendLDAP, BackendOAuth2}, {BackendInternal, BackendOAuth2}, {BackendInternal, BackendInternal}}
	if !slices.Equal(c.Auth.Backends, want) || !slices.Equal(c.Auth.LDAP.Servers, []string{"a", "b"}) {
		t.Errorf("%+v", c.Auth)
	}
	checkSettings(t, c)
	for text, want := range map[string]string{
		"auth_backends.1 = cache\nauth_cache.cached_backend = cache":     "a backend other than cache",
		"auth_backends.1.authn = ldap\nauth_backends.1.authz = internal": "ldap needs auth_ldap.servers.1",
		"auth_ldap.use_ssl = true\nauth_ldap.use_starttls = true":        "are mutually exclusive",
		"auth_ldap.user_dn_pattern = cn=admin":                           "does not contain ${username}",
		"auth_http.user_path = ftp://a/user":                             "is not the URL of a service",
		"auth_oauth2.jwks_uri = https:///keys":                           "is not the URL of a service",
		"auth_http.http_method = put":                                    "neither get nor post",
	} {
		refusedInUse(t, text, want)
	}
}

func TestEveryListHasALimit(t *testing.T) {
	for _, line := range []string{
		"auth_backends.%d = internal", "auth_oauth2.signing_keys.%d = f", "auth_oauth2.scope_aliases.%d = s",
		"auth_oauth2.scope_aliases.%d.alias = a", "ssl_options.ciphers.%d = TLS_AES_128_GCM_SHA256",
	} {
		var text strings.Builder
		for i := range MaxPeer + 1 {
			fmt.Fprintf(&text, line+"\n", i)
		}
		refused(t, text.String(), fmt.Sprintf("f:%d: ", MaxPeer+1))
		refused(t, text.String(), "more than 64 entries")
	}
}

// Reading one file leaves nothing behind for the next.
func TestDefaultsAreNotShared(t *testing.T) {
	before := Default().Settings()
	mustParse(t, "management.csp.policy = x", "loopback_users.guest = false", "auth_oauth2.algorithms.1 = ES256", "default_user_tags.a = true")
	if after := mustParse(t).Settings(); !slices.Equal(after, before) {
		t.Errorf("the defaults are now %v", after)
	}
}
