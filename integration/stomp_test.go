package integration

import (
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"warren/dataplane/door/stomp/stomptest"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestSTOMPOnRealSockets: TLS, certificates, the PROXY protocol and origins work, and operators see the clients and a port that is taken.
func TestSTOMPOnRealSockets(t *testing.T) {
	t.Parallel()
	ours := newAuthority(t, "ours")
	server, app := ours.issue("server"), ours.issue("app")
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	secure, web, secureWeb := harness.Loopback(harness.FreePort(t)), harness.Loopback(harness.FreePort(t)), harness.Loopback(harness.FreePort(t))
	c := cluster.StartConfigured(t, 1, fmt.Sprintf(`stomp.listeners.tcp.1 = %s
stomp.listeners.ssl.1 = %s
stomp.ssl_cert_login = true
ssl_cert_login_from = common_name
ssl_options.cacertfile = %s
ssl_options.certfile = %s
ssl_options.keyfile = %s
ssl_options.verify = verify_peer
web_stomp.tcp.listener = %s
web_stomp.ssl.listener = %s
web_stomp.proxy_protocol = true
web_stomp.use_http_auth = true
web_stomp.allow_origins.1 = https://*.example.com`, taken.Addr(), secure, server.CA, server.Cert, server.Key, web, secureWeb))
	c.Ctl(1, "add_user", "app", "secret")
	c.Ctl(1, "set_permissions", "app", ".*", ".*", ".*")

	nc, err := tls.Dial("tcp", secure, ours.clientConfig(&app))
	certified, err := harness.STOMPOver(t, nc, err)
	if err != nil {
		t.Fatal(err)
	}
	page := openPages(t, web, secureWeb, ours.clientConfig(nil))
	if err := harness.FirstOf(page.Ask(t.Context(), "SUBSCRIBE", nil, "destination", "/topic/t", "id", "1"),
		certified.Ask(t.Context(), "SEND", []byte("hello"), "destination", "/topic/t")); err != nil || string((<-page.Messages).Body) != "hello" {
		t.Fatalf("from TLS to a WebSocket: %v", err)
	}

	harness.HasAll(t, c.Ctl(1, "list_stomp_connections", "auth_login", "auth_mechanism", "peer_host", "protocol", "ssl"),
		"app\tssl\t127.0.0.1\t{'STOMP', 1.2}\ttrue", "app\tconfig\t192.0.2.7\t{'Web STOMP', 1.2}\ttrue")
	answer, err := http.Get(c.MetricsAddress(1) + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	metrics, _ := io.ReadAll(answer.Body)
	harness.HasAll(t, string(metrics), `warren_protocol_connections{protocol="web_stomp"} 1`,
		`warren_protocol_messages_received_total{protocol="stomp"} 1`, `warren_protocol_messages_delivered_total{protocol="web_stomp"} 1`)

	listens := func() bool { return c.Tool("rabbitmq-diagnostics", 1, "check_protocol_listener", "stomp").Code == 0 }
	findings, _ := c.Shell("bin/warren doctor -n " + c.Name(1)).CombinedOutput()
	harness.HasAll(t, string(findings), "STOMP clients cannot connect", "address already in use")
	if listens() {
		t.Error("a port that another program has counts as a listener")
	}
	_ = taken.Close()
	c.Ctl(1, "resume_listeners")
	if !listens() {
		t.Error("the port is not opened when it is free")
	}
	harness.STOMPTo(t, taken.Addr().String())
}

// openPages returns a client over a WebSocket with TLS, after some that are refused.
func openPages(t *testing.T, plain, secure string, trust *tls.Config) *stomptest.Client {
	t.Helper()
	open := func(address, path, origin, login string) (*stomptest.Client, error) {
		nc, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(nc, "PROXY TCP4 192.0.2.7 127.0.0.1 1234 80\r\n")
		trust.ServerName = "localhost"
		if address == secure {
			nc = tls.Client(nc, trust)
		}
		header := http.Header{"Origin": {origin}}
		if login != "" {
			header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(login)))
		}
		nc, err = stomptest.Upgrade(t.Context(), nc, "ws://"+address+path, header)
		return harness.STOMPOver(t, nc, err, "login", "app", "passcode", "secret")
	}
	for _, refused := range [][4]string{
		{"/ws", "https://example.org", "app:secret", "403"},
		{"/other", "https://shop.example.com", "app:secret", "404"},
		{"/ws", "https://shop.example.com", "app:wrong", "Access refused for user 'app'"},
		{"/ws", "https://shop.example.com", "", "Access refused for user 'guest'"}, // who is not on this machine
	} {
		_, err := open(plain, refused[0], refused[1], refused[2])
		harness.HasAll(t, fmt.Sprint(err), refused[3])
	}
	page, err := open(secure, "/ws", "https://shop.example.com", "app:secret")
	if err != nil {
		t.Fatal(err)
	}
	return page
}
