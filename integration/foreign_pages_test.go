package integration

import (
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net/http"
	"testing"

	"warren/dataplane/door/stomp/stomptest"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// A browser presents its certificate and its saved HTTP login for any page. Only the node's own and the listed sites may log in with them.
func TestForeignPageCannotUseTheBrowsersCredentials(t *testing.T) {
	t.Parallel()
	const own, foreign = "http://mq.example.com", "https://news.example.org"
	ours := newAuthority(t, "ours")
	server, app := ours.issue("server"), ours.issue("app")
	for name, c := range map[string]struct {
		lines    string
		headers  []string // of the frame CONNECT
		admitted bool     // the foreign page
	}{
		"certificate":         {lines: "stomp.ssl_cert_login = true"},
		"HTTP authentication": {lines: "web_stomp.use_http_auth = true"},
		"listed site":         {lines: "stomp.ssl_cert_login = true\nweb_stomp.allow_origins.1 = *://*.example.*", admitted: true},
		"the page's password": {lines: "stomp.ssl_cert_login = true", headers: []string{"login", "app", "passcode", "secret"}, admitted: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := harness.Loopback(harness.FreePort(t))
			node := cluster.StartConfigured(t, 1, fmt.Sprintf(`ssl_cert_login_from = common_name
web_stomp.ssl.cacertfile = %s
web_stomp.ssl.certfile = %s
web_stomp.ssl.keyfile = %s
web_stomp.ssl.verify = verify_peer
web_stomp.ssl.listener = %s
%s`, server.CA, server.Cert, server.Key, address, c.lines))
			node.Ctl(1, "delete_user", "guest") // so that no login succeeds as the default user
			node.Ctl(1, "add_user", "app", "secret")
			node.Ctl(1, "set_permissions", "app", ".*", ".*", ".*")
			logIn := func(origin string) error {
				secure, err := tls.Dial("tcp", address, ours.clientConfig(&app))
				if err != nil {
					t.Fatal(err)
				}
				header := http.Header{"Origin": {origin}, "Authorization": {"Basic " + base64.StdEncoding.EncodeToString([]byte("app:secret"))}}
				nc, err := stomptest.Upgrade(t.Context(), secure, "ws://mq.example.com/ws", header)
				_, err = harness.STOMPOver(t, nc, err, c.headers...)
				return err
			}
			if err := logIn(own); err != nil {
				t.Errorf("a page of the node's own host: %v", err)
			}
			if err := logIn(foreign); (err == nil) != c.admitted {
				t.Fatalf("a page of another site: error %v, want admitted = %v", err, c.admitted)
			}
			if !c.admitted {
				if err := logIn("mq.example.com"); err != nil {
					t.Errorf("a program that names the node's host without a scheme: %v", err)
				}
				harness.HasAll(t, node.Log(1), "set web_stomp.allow_origins.1 = "+foreign)
			}
		})
	}
}
