package accounts

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/config"
	"warren/dataplane/door"
)

// Active Directory's names are sent as they were typed; in a distinguished name they are escaped.
func TestLDAPBindNames(t *testing.T) {
	for _, c := range []struct{ pattern, bindPattern, name, want string }{
		{"${username}", "", `CORP\ada`, `CORP\ada`},
		{"${username}@corp.test", "", "ada+1", "ada+1@corp.test"},
		{"cn=${username}", "${ad_user}@${ad_domain}.test", `corp\ada`, "ada@corp.test"},
		{"cn=${username},dc=x", "", "a,ou=b", `cn=a\,ou=b,dc=x`},
	} {
		cfg := directoryAt(directoryServer(t, nil, c.want, "right"), "127.0.0.1")
		cfg.LDAP.DNPattern, cfg.LDAP.BindPattern = c.pattern, c.bindPattern
		if checker, log := newChecker(t, cfg, c.name); checker.LogIn(t.Context(), c.name, "right") == nil {
			t.Errorf("%s with %s: the directory was not asked for %s; log: %s", c.name, c.pattern, c.want, log)
		}
	}
}

// A service that only authorises gives no tags, and is told those of the cluster. A certificate passes the same back ends as a password.
func TestSplitBackendsAndCertificates(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("username") == "banned" || r.URL.Path == "/vhost" && r.FormValue("tags") != "management" || r.Form.Has("password") {
			fmt.Fprint(w, "deny")
			return
		}
		fmt.Fprint(w, "allow administrator")
	}))
	defer server.Close()
	cfg := config.Auth{Backends: backends("internal/http"), HTTP: config.AuthHTTP{UserPath: server.URL, VHostPath: server.URL + "/vhost"}}
	c, _ := newChecker(t, cfg, "a", "banned")
	a := c.LogInByCertificate(t.Context(), "a")
	if a == nil || !slices.Equal(a.Tags, []string{"management"}) || a.Rights == nil || !a.Rights.Allows(door.PermissionQuery{Kind: door.KindVHost}) {
		t.Errorf("got %+v, want the cluster's tag and the service's permissions", a)
	}
	for _, name := range []string{"banned", "stranger"} {
		if a := c.LogInByCertificate(t.Context(), name); a != nil {
			t.Errorf("%s logs in with a certificate", name)
		}
	}
}

func TestHTTPServiceOverTLS(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "allow") }))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}
	server.StartTLS()
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	cert := pemFile(t, "CERTIFICATE", server.Certificate().Raw)
	for name, c := range map[string]struct {
		change func(*config.ServiceTLS)
		want   bool
	}{
		"authority and own certificate": {func(*config.ServiceTLS) {}, true},
		"unknown authority":             {func(o *config.ServiceTLS) { o.CACertFile = "" }, false},
		"verify_none":                   {func(o *config.ServiceTLS) { o.CACertFile, o.SkipVerify = "", true }, true},
		"no own certificate":            {func(o *config.ServiceTLS) { o.CertFile = "" }, false},
		"another name":                  {func(o *config.ServiceTLS) { o.ServerName = "other.test" }, false},
		"a later version":               {func(o *config.ServiceTLS) { o.MinVersion = tls.VersionTLS13 }, false},
	} {
		cfg := config.Auth{Backends: backends("http/http"), HTTP: config.AuthHTTP{UserPath: server.URL}}
		cfg.HTTPTLS.TLS = config.TLS{CACertFile: cert, CertFile: cert, KeyFile: pemFile(t, "PRIVATE KEY", key)}
		c.change(&cfg.HTTPTLS)
		checker, log := newChecker(t, cfg)
		if got := checker.LogIn(t.Context(), "a", "p") != nil; got != c.want {
			t.Errorf("%s: logs in %v, want %v; log: %s", name, got, c.want, log)
		}
		if checker.serviceOf("http").(*httpBackend).client.Transport.(*clienttls.Transport).Template.Proxy != nil {
			t.Fatal("passwords may go to a proxy")
		}
	}
}
