package integration

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// What the configuration says of the HTTP API and the metrics holds in a running node.
func TestHTTPSettings(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t, "web")
	files, port := ca.issue("node"), harness.FreePort(t)
	c := cluster.StartConfigured(t, 1, fmt.Sprintf(`management.ssl.port = %d
management.ssl.certfile = %s
management.ssl.keyfile = %s
management.ssl.versions.1 = tlsv1.3
prometheus.authentication.enabled = true
connection_max = 1
`, port, files.Cert, files.Key))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.clientConfig(nil), DisableKeepAlives: true}}
	has := func(address, want string) {
		t.Helper()
		cluster.Eventually(t, harness.Hang, address+" has "+want, func() bool { return strings.Contains(harness.Fetch(t, client, address), want) })
	}
	api := fmt.Sprintf("https://guest:guest@127.0.0.1:%d/api/", port)
	has(api+"health/checks/below-node-connection-limit", `200 {"status":"ok"}`)
	has(api+"health/checks/certificate-expiration/100/years", `"protocol":"https"`)
	key, err := os.ReadFile(files.Key)
	if err == nil {
		err = os.WriteFile(files.Key, []byte("no key"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	if r := c.Tool("warren", 1, "doctor"); r.Code == 0 || !strings.Contains(r.Stdout, "A certificate of") {
		t.Errorf("a certificate without its key: %+v", r)
	}
	if err := os.WriteFile(files.Key, key, 0o600); err != nil {
		t.Fatal(err)
	}
	old := ca.clientConfig(nil)
	old.MaxVersion = tls.VersionTLS12
	if got := harness.Fetch(t, &http.Client{Transport: &http.Transport{TLSClientConfig: old}}, api+"whoami"); !strings.Contains(got, "protocol version") {
		t.Errorf("with TLS 1.2: %s", got)
	}

	metrics := func(password string) string {
		return strings.Replace(c.MetricsAddress(1), "//", "//guest:"+password+"@", 1) + "/metrics"
	}
	conn, ch := harness.DialChannel(t, c, 1)
	defer conn.Close()
	for _, size := range []int{100, 101} {
		if err := ch.Publish("", "none", false, false, amqp.Publishing{Body: make([]byte, size)}); err != nil {
			t.Fatal(err)
		}
		if err := ch.Confirm(false); err != nil { // from the second message on
			t.Fatal(err)
		}
	}
	has(metrics("guest"), `le="1000000"} 2`)
	if err := ch.Close(); err != nil {
		t.Fatal(err)
	}
	has(metrics("guest"), `received_confirm_total{protocol="amqp091"} 1`)
	has(metrics("guest"), `le="100"} 1`)
	has(metrics("guest"), `rabbitmq_message_size_bytes_sum{protocol="amqp091"} 201`)
	has(api+"health/checks/below-node-connection-limit", "503 ")

	for range 10 {
		has(strings.Replace(api, ":guest@", ":wrong@", 1)+"whoami", "401 ")
	}
	began := time.Now()
	has(metrics("wrong"), "401 ")
	if time.Since(began) < time.Second {
		t.Error("the eleventh wrong password was answered at once")
	}
}
