//go:build ci

package integration

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/config"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestClientTLS: clients connect over TLS with a password or a certificate. A client with a wrong certificate, or without TLS on a TLS
// port or with TLS on another, is rejected with a line in the log and affects nobody else. A renewed certificate needs no restart.
func TestClientTLS(t *testing.T) {
	t.Parallel()
	ours, theirs := newAuthority(t, "ours"), newAuthority(t, "theirs")
	server, port := ours.issue("server"), harness.FreePort(t)
	c := cluster.StartConfigured(t, 1, fmt.Sprintf(`listeners.ssl.1 = 127.0.0.1:%d
ssl_options.cacertfile = %s
ssl_options.certfile = %s
ssl_options.keyfile = %s
ssl_options.password = not-needed-here
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = false
auth_mechanisms.1 = PLAIN
auth_mechanisms.2 = EXTERNAL
ssl_cert_login_from = common_name`, port, server.CA, server.Cert, server.Key))
	secure := "amqps://guest:guest@127.0.0.1:" + strconv.Itoa(port) + "/"
	c.Ctl(1, "add_user", "app", "")
	c.Ctl(1, "set_permissions", "app", ".*", ".*", ".*")

	conn, err := dialTLS(secure, ours.clientConfig(nil), false)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close() // the test is over
	body := bytes.Repeat([]byte("0123456789abcdef"), 64<<10)
	ch := harness.ChannelOf(t, conn)
	if _, err := ch.QueueDeclare("q", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if err := ch.PublishWithContext(t.Context(), "", "q", false, false, amqp.Publishing{Body: body}); err != nil {
		t.Fatal(err)
	}

	app := ours.issue("app")
	certified, err := dialTLS(secure, ours.clientConfig(&app), true)
	if err != nil {
		t.Fatal(err)
	}
	defer certified.Close() // the test is over
	deliveries, err := harness.ChannelOf(t, certified).Consume("q", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	if m := next(t, deliveries, "a megabyte over TLS"); !bytes.Equal(m.Body, body) {
		t.Errorf("a megabyte over TLS: %d bytes", len(m.Body))
	}
	const row = "app\ttrue\ttlsv1.3\tany\tEXTERNAL\tCN=app\tCN=ours"
	out := c.Ctl(1, "list_connections", "-q", "user", "ssl", "ssl_protocol", "ssl_key_exchange", "auth_mechanism", "peer_cert_subject", "peer_cert_issuer")
	if !strings.Contains(out, row) || !strings.Contains(out, "guest\ttrue\ttlsv1.3\tany\tPLAIN\t\t") {
		t.Errorf("list_connections says\n%s", out)
	}
	if r := c.Tool("rabbitmq-diagnostics", 1, "-q", "listeners"); !strings.Contains(r.Stdout, fmt.Sprintf("port: %d, protocol: amqp/ssl", port)) {
		t.Errorf("listeners: %s%s", r.Stdout, r.Stderr)
	}
	if out := c.Ctl(1, "environment"); strings.Contains(out, "not-needed-here") || !strings.Contains(out, "ssl_options.password = (hidden)") {
		t.Errorf("environment shows the password:\n%s", out)
	}
	if _, warnings, err := config.Parse("environment", []byte(c.Ctl(1, "-q", "environment"))); err != nil || len(warnings) > 0 {
		t.Errorf("environment prints what is no configuration: %v, %v", err, warnings)
	}
	turnedAway(t, c, ours, theirs, port)
	renewed(t, ours, secure, server)
	if m, err := ch.QueueDeclarePassive("q", false, false, false, false, nil); err != nil || m.Messages != 0 {
		t.Errorf("the first client: %+v, %v", m, err)
	}
}
