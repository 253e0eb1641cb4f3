package accounts

import (
	"context"
	"net"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/config"
)

func directoryAt(port uint16, servers ...string) config.Auth {
	return config.Auth{Backends: backends("ldap/internal"), LDAP: config.LDAP{
		Servers: servers, Port: port, DNPattern: "cn=${username}", Timeout: requestTimeout,
	}}
}

// The next server is asked if one cannot be reached, and not if it has refused the password: directories lock accounts.
func TestLDAPServersInTurn(t *testing.T) {
	const unreachable = "no host" // not a name that is looked up
	port := directoryServer(t, nil, "cn=a", "right")
	c, log := newChecker(t, directoryAt(port, unreachable, "127.0.0.1", unreachable), "a")
	if c.LogIn(t.Context(), "a", "right") == nil || c.LogIn(t.Context(), "a", "wrong") != nil ||
		strings.Count(log.String(), "LDAP server "+unreachable) != 1 { // the second login begins with the one that answers
		t.Errorf("log: %s", log)
	}
	c, log = newChecker(t, directoryAt(port, unreachable), "a")
	if c.LogIn(t.Context(), "a", "right") != nil || !strings.Contains(log.String(), "LDAP server "+unreachable) {
		t.Errorf("log: %s", log)
	}
}

func TestLDAPServerThatUsesUpALoginIsPassedOver(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	servers := []string{"127.0.0.1", "localhost"}
	c, log := newChecker(t, directoryAt(uint16(silent.Addr().(*net.TCPAddr).Port), servers...), "a")
	for i, server := range servers {
		brief, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		c.LogIn(brief, "a", "right")
		cancel()
		if said := log.String(); !strings.Contains(said, "LDAP server "+server) || strings.Count(said, "LDAP server ") != i+1 {
			t.Fatalf("login %d has not asked %s alone: %s", i+1, server, said)
		}
	}
}

// With TLS, a password goes only to a server that proves who it is.
func TestLDAPOverTLS(t *testing.T) {
	lender := httptest.NewTLSServer(nil) // of a certificate for 127.0.0.1
	lender.Close()
	authority := pemFile(t, "CERTIFICATE", lender.Certificate().Raw)
	secure, plain := directoryServer(t, lender.TLS, "cn=a", "right"), directoryServer(t, nil, "cn=a", "right")
	for _, tc := range []struct {
		name, server, authority string
		port                    uint16
		want                    bool
	}{
		{"known authority", "127.0.0.1", authority, secure, true},
		{"unknown authority", "127.0.0.1", "", secure, false},
		{"another name", "localhost", authority, secure, false},
		{"a server without StartTLS", "127.0.0.1", authority, plain, false},
	} {
		cfg := directoryAt(tc.port, tc.server)
		cfg.LDAP.SSL, cfg.LDAP.StartTLS, cfg.LDAP.TLS.CACertFile = tc.port == secure, tc.port == plain, tc.authority
		c, log := newChecker(t, cfg, "a")
		if got := c.LogIn(t.Context(), "a", "right") != nil; got != tc.want {
			t.Errorf("%s: logs in %v; log: %s", tc.name, got, log)
		}
	}
	for _, file := range []string{authority + ".missing", os.DevNull} {
		cfg := directoryAt(secure, "127.0.0.1")
		cfg.LDAP.TLS.CACertFile = file
		if _, err := New(cfg, nil, nil); err == nil || !strings.Contains(err.Error(), "auth_ldap.ssl_options.cacertfile") {
			t.Errorf("%s as the authority: %v", file, err)
		}
	}
}

// Directories accept an empty password as an anonymous login.
func TestEmptyPasswordIsNotSent(t *testing.T) {
	c, log := newChecker(t, directoryAt(directoryServer(t, nil, "cn=a", ""), "127.0.0.1"), "a")
	if c.LogIn(t.Context(), "a", "") != nil || log.Len() > 0 {
		t.Errorf("the directory was asked: %s", log)
	}
}
