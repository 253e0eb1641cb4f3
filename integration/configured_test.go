package integration

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The lines of the manual come first.
func TestDefaultsOfNewVirtualHosts(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "### A new virtual host's content")
	c := cluster.StartConfigured(t, 1, strings.Split(section, "```")[1]+`
default_limits.vhosts.2.max_connections = 7
default_users.guest.password = not-taken
default_users.guest.read = ^public
default_users.watcher.tags = monitoring
default_policies.operator.ha.classic_queues.ha_mode = exactly
default_policies.operator.ha.classic_queues.ha_params = 2
stomp.listeners.ssl.1 = 61614
`)
	cluster.Eventually(t, harness.Hang, "the first virtual host exists", func() bool { return strings.Contains(c.Log(1), "definitions imported") })
	c.Ctl(1, "add_vhost", "dev-1")
	harness.HTTPAPI(t, c, 1, "PUT", "vhosts/dev-2", "{}")
	for _, vhost := range []string{"dev-1", "dev-2"} {
		harness.HasAll(t, c.Ctl(1, "list_vhost_limits", "-p", vhost), "max-queues")
		harness.HasAll(t, c.Ctl(1, "list_operator_policies", "-p", vhost), `"message-ttl":3600000`, `"ha-params":2`)
		harness.HasAll(t, c.Ctl(1, "list_permissions", "-p", vhost), "ci\t.*", "guest\t.*\t.*\t^public")
	}
	c.Ctl(1, "authenticate_user", "ci", "secret")
	harness.HasAll(t, c.Ctl(1, "list_vhost_limits"), "max-connections")
	harness.HasAll(t, c.Ctl(1, "list_users"), "guest\t[administrator]", "watcher\t[monitoring]")
	_, findings := harness.HTTPAPI(t, c, 1, "GET", "findings", "")
	harness.HasAll(t, findings, "STOMP over TLS on :61614: it has no certificate")

	c.Ctl(1, "delete_user", "watcher")
	c.StopNode(1)
	c.StartNode(1)
	harness.Dial(t, c.URI(1))
	if users := c.Ctl(1, "list_users") + c.Ctl(1, "list_permissions"); strings.Contains(users, "watcher") || strings.Count(users, "ci\t") != 1 {
		t.Errorf("after a restart: %s", users)
	}
}

func TestDefinitionsFromAServer(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"vhosts":[{"name":"v"}],"users":[{"name":"app","password":"pw","tags":""}]}`)
	}))
	defer server.Close()
	authority := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	lines := fmt.Sprintf("definitions.import_backend = https\ndefinitions.https.url = %s/d?token=hunter2\n", server.URL)
	c := cluster.StartConfigured(t, 1, lines+"default_users.app.read = ^a\ndefinitions.tls.cacertfile = "+authority)
	cluster.Eventually(t, harness.Hang, "the definitions are imported", func() bool { return strings.Contains(c.Log(1), "definitions imported") })
	if got := c.Ctl(1, "list_users", "--silent") + c.Ctl(1, "list_permissions", "--silent", "-p", "v"); got != "app\t[]\napp\t.*\t.*\t^a\n" {
		t.Errorf("users and permissions: %q", got)
	}
	c.StopNode(1)
	c.Configure(1, lines)
	if said := c.StartFails(1) + c.Log(1); !strings.Contains(said, "unknown authority") || strings.Contains(said, "hunter2") {
		t.Errorf("without the server's authority: %s", said)
	}
}
