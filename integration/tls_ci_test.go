//go:build ci

package integration

import (
	"fmt"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestInternodeTLS runs three nodes that use TLS between each other: they form a cluster, mirror a queue, and answer tools with a
// certificate. Without a certificate of the same authority a connection is refused, with a line in the log.
func TestInternodeTLS(t *testing.T) {
	ours := newAuthority(t, "ours")
	files := ours.issue("node")
	c := cluster.Prepare(t, 3)
	for i := 1; i <= c.Nodes; i++ {
		c.Configure(i, fmt.Sprintf("warren.internode.tls.cacertfile = %s\nwarren.internode.tls.certfile = %s\nwarren.internode.tls.keyfile = %s",
			files.CA, files.Cert, files.Key))
	}
	c.StartNodes(1, 2, 3)
	c.Ctl(1, harness.MirrorAll...)
	harness.DeclareQueue(t, c, 2, "orders")
	p := harness.NewPublisher("p1")
	p.Run(c.URI(3), "orders", 200)
	if p.Err != nil {
		t.Fatal(p.Err)
	}
	for i := 1; i <= c.Nodes; i++ {
		harness.MirrorsListed(t, c, i, "orders", 2)
	}
	tool := ours.issue("tool")
	args := []string{"--address", c.InternodeAddress(1), "--cookie-file", c.CookieFile()}
	named := append([]string{"-n", "rabbit9@elsewhere", "list_users", "--tls-cacertfile", tool.CA, "--tls-certfile", tool.Cert, "--tls-keyfile", tool.Key}, args...)
	if r := c.Tool("rabbitmqctl", 1, named...); r.Code != 0 || !strings.Contains(r.Stdout, "guest") {
		t.Errorf("a tool that is not registered, with a certificate: exit %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	plain := append([]string{"-n", "rabbit9@elsewhere", "list_users"}, args...)
	if r := c.Tool("rabbitmqctl", 1, plain...); r.Code == 0 || !strings.Contains(r.Stderr, "--tls-certfile") {
		t.Errorf("a tool without TLS: exit %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	refusedWithout(t, c, files)
}
