//go:build compare

package compare

import (
	"io/fs"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren/integration/cluster"
)

// managementAddress is where the tests of amqp091-go look for RabbitMQ's management API.
const managementAddress = "localhost:15672"

// TestGoClient runs the integration tests that ship in the module github.com/rabbitmq/amqp091-go, unchanged, against a node. It
// is `make compare-amqp091`.
func TestGoClient(t *testing.T) {
	binary := goClientTests(t)
	c := cluster.Start(t, 1)
	serveManagement(t, c)
	out := goClient(t, binary, c)
	counts := map[string]int{}
	for _, m := range regexp.MustCompile(`(?m)^\s*--- (PASS|FAIL|SKIP): (\S+)`).FindAllStringSubmatch(out, -1) {
		counts[m[1]]++
		if m[1] != "PASS" {
			t.Errorf("%s: %s", m[2], m[1])
		}
	}
	t.Logf("amqp091-go: %v", counts)
	if counts["PASS"] < 150 {
		t.Errorf("%d tests passed, fewer than 150", counts["PASS"])
	}
	if t.Failed() {
		t.Log(out)
	}
}

// goClientTests builds the module's tests from a copy of its files.
func goClientTests(t *testing.T) string {
	t.Helper()
	module, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", "github.com/rabbitmq/amqp091-go").Output()
	if err != nil {
		t.Fatalf("find the module amqp091-go: %v", err)
	}
	dir := t.TempDir()
	err = filepath.WalkDir(strings.TrimSpace(string(module)), func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		to := filepath.Join(dir, strings.TrimPrefix(path, strings.TrimSpace(string(module))))
		if d.IsDir() {
			return os.MkdirAll(to, 0o755)
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(to, b, 0o644)
	})
	if err != nil {
		t.Fatalf("copy the module amqp091-go: %v", err)
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-c", "-tags", "integration", "-o", "client.test", ".")
	cmd.Dir = dir
	if err := run(cmd); err != nil {
		t.Fatalf("build the tests of amqp091-go: %v", err)
	}
	return filepath.Join(dir, "client.test")
}

// goClient runs the tests against node 1.
func goClient(t *testing.T, binary string, c *cluster.Cluster) string {
	t.Helper()
	// This one talks to no broker, and gives the client's own goroutines a millisecond.
	const racy = "^TestNotifyClosesAllChansAfterConnectionClose$"
	cmd := exec.CommandContext(t.Context(), binary, "-test.v", "-test.timeout", "10m", "-test.skip", racy)
	cmd.Dir = filepath.Dir(binary)
	cmd.Env = append(os.Environ(), "AMQP_URL=amqp://guest:guest@"+c.Address(1)+"/", "XDG_RUNTIME_DIR="+c.Dir, "RABBITMQ_NODENAME="+c.Name(1),
		"RABBITMQ_RABBITMQCTL_PATH="+filepath.Join(filepath.Dir(cluster.Binary(t)), "rabbitmqctl"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("tests of amqp091-go: %v", err)
	}
	return string(out)
}

// serveManagement passes requests on to node 1 until the test ends.
func serveManagement(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	listener, err := net.Listen("tcp", managementAddress)
	if err != nil {
		t.Fatalf("the tests of amqp091-go need %s: %v", managementAddress, err)
	}
	node, err := url.Parse(c.HTTPAddress(1))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: httputil.NewSingleHostReverseProxy(node)}
	done := make(chan struct{})
	go func() { defer close(done); _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close(); <-done })
}
