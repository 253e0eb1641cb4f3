package config

import (
	"crypto/tls"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// Each of these set-ups is complete, and is refused without any one of its later lines. A half-described service would otherwise fail at the
// first login or handshake, long after the start.
func TestEveryLineOfASetUpIsNeeded(t *testing.T) {
	const tokens = "auth_backends.1 = oauth2; auth_oauth2.resource_server_id = r; "
	for _, setUp := range []string{
		"auth_backends.1.authn = ldap; auth_backends.1.authz = internal; auth_ldap.servers.1 = a",
		"auth_backends.1 = ldap; auth_ldap.servers.1 = a; auth_ldap.queries.vhost_access = {constant, true}",
		"auth_backends.1.authn = http; auth_backends.1.authz = internal; auth_http.user_path = http://a",
		"auth_backends.1 = cache; auth_cache.cached_backend.authn = internal; auth_cache.cached_backend.authz = internal",
		tokens + "auth_oauth2.issuer = https://a",
		tokens + "auth_oauth2.signing_keys.k = f",
		"#; auth_oauth2.scope_aliases.1.alias = a; auth_oauth2.scope_aliases.1.scope = s",
		"#; warren.internode.tls.cacertfile = a; warren.internode.tls.certfile = c; warren.internode.tls.keyfile = k",
		"definitions.import_backend = https; definitions.https.url = https://a",
	} {
		lines := strings.Split(setUp, "; ")
		checkSettings(t, mustParse(t, lines...))
		for i := 1; i < len(lines); i++ {
			refused(t, strings.Join(slices.Concat(lines[:i], lines[i+1:]), "\n"), "")
		}
	}
}

// A fault in what several keys say together is not blamed on the line of an earlier fault.
func TestFaultsKeepTheirPlaces(t *testing.T) {
	for _, earlier := range []string{
		"listeners.tcp.1 = 5\nlisteners.tcp.2 = 5",
		"warren.cluster_formation.address.1 = a:1",
		"cluster_formation.classic_config.nodes.1 = a@b\ncluster_formation.classic_config.nodes.2 = a@b",
		"auth_backends.1.authn = internal",
		"auth_oauth2.scope_aliases.1.alias = a",
	} {
		refused(t, earlier+"\nwarren.lease = 600ms", "\nf: warren.lease")
	}
	_, _, err := Read(Sources{Getenv: environment("RABBITMQ_DEFAULT_PASS", "encrypted:x")})
	if !strings.HasPrefix(fmt.Sprint(err), "environment variable RABBITMQ_DEFAULT_PASS: ") {
		t.Errorf("a fault in the environment: %v", err)
	}
}

// Each listener with TLS has its own versions and ciphers.
func TestTLSOfEachListener(t *testing.T) {
	groups := []string{"ssl_options", "management.ssl", "prometheus.ssl"}
	for _, group := range groups {
		c := mustParse(t, group+".versions.1 = tlsv1.2", group+".ciphers.1 = ECDHE-RSA-AES256-GCM-SHA384")
		for i, got := range []ClientTLS{c.ClientTLS, c.Management.TLS, c.Prometheus.TLS} {
			want := defaultTLS()
			if groups[i] == group {
				want.MaxVersion, want.Ciphers = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384}
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("with keys of %s, %s is %+v", group, groups[i], got)
			}
		}
	}
}

func TestWhenHTTPIsOn(t *testing.T) {
	for text, want := range map[string]bool{
		"management.path_prefix = /": true, "management.tcp = none": false, "management.tcp = none\nmanagement.ssl.port = 443": true,
	} {
		if got := mustParse(t, prerequisites, text).Management.On(); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}

// A cache cannot stand for itself, in either half.
func TestCacheOfACache(t *testing.T) {
	for _, half := range []string{"authn", "authz"} {
		refused(t, "auth_backends.1 = cache\nauth_cache.cached_backend = internal\nauth_cache.cached_backend."+half+" = cache", "other than cache")
	}
}

// Discovery needs a numbered name only on a node that uses it. An IP address is no such name.
func TestWhoNeedsANumberedName(t *testing.T) {
	const k8s = "cluster_formation.peer_discovery_backend = k8s\ncluster_formation.target_cluster_size_hint = 3\n"
	for _, tc := range []struct {
		node, more string
		starts     bool
	}{
		{"", "", true}, // the file is only checked
		{"rabbit@host", "cluster_formation.peer_discovery_backend = classic_config", true},
		{"rabbit@10.0.0.1", "", false},
	} {
		c, _, err := Read(Sources{Files: []File{{"f", []byte(k8s + tc.more)}}, Node: tc.node})
		if (err == nil) != tc.starts || err == nil && len(c.Peers) > 0 {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
