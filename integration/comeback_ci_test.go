//go:build ci

package integration

import (
	"crypto/x509"
	"fmt"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func replaceFile(t *testing.T, file, content string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(file+".new", []byte(content), mode); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(file+".new", mode); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(file+".new", file); err != nil {
		t.Fatal(err)
	}
}

func contentOf(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// stopOfFirstCosts asks the gate on node 1, and the doctor and what-if on node 2.
func stopOfFirstCosts(t *testing.T, c *cluster.Cluster, cost, cause string) {
	t.Helper()
	ask := func(node int, path string) func() string {
		return func() string { _, text := harness.HTTPAPI(t, c, node, "GET", path, ""); return text }
	}
	harness.ComesToHave(t, ask(1, "health/checks/node-is-quorum-critical"), cost)
	harness.ComesToHave(t, ask(2, "what-if/stop/"+c.Name(1)), "cluster_costs", cost)
	harness.ComesToHave(t, ask(2, "findings"), cause)
}

func firstMayStop(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	cluster.Eventually(t, harness.Hang, "the node may stop", func() bool {
		status, _ := harness.HTTPAPI(t, c, 1, "GET", "health/checks/node-is-quorum-critical", "")
		return status == 200
	})
}

func TestFilesOfTheNextStartAreJudged(t *testing.T) {
	t.Parallel()
	definitions := filepath.Join(t.TempDir(), "definitions.json")
	const sound = `{"queues":[{"name":"q","vhost":"/","durable":true},{"name":"r","vhost":"/","durable":true}]}`
	replaceFile(t, definitions, sound, 0o600)
	c := cluster.StartEachConfigured(t, 3, func(int) string { return "" })
	file := filepath.Join(filepath.Dir(c.DataDir(1)), "rabbitmq.conf")
	settings := contentOf(t, file) + "load_definitions = " + definitions + "\n"
	replaceFile(t, file, settings, 0o600)
	firstMayStop(t, c)
	cookie := contentOf(t, c.CookieFile())
	replaceFile(t, c.CookieFile(), cookie, 0o644)
	stopOfFirstCosts(t, c, "would not start again", "lets other users read it")
	if err := os.Remove(c.CookieFile()); err != nil {
		t.Fatal(err)
	}
	stopOfFirstCosts(t, c, "would not be let back", "would make a new cookie")
	replaceFile(t, c.CookieFile(), cookie, 0o600)
	replaceFile(t, definitions, `{"queues":[{"name":"q","vhost":"nowhere","durable":true}]}`, 0o600)
	stopOfFirstCosts(t, c, "would not start again", "nowhere")
	replaceFile(t, definitions, `{"parameters":[{"vhost":"/","component":"shovel","name":"s",
		"value":{"src-uri":"amqp://","src-queue":"q","dest-uri":{"typo":"amqp://mover:hunter2@127.0.0.1"}}}]}`, 0o600)
	stopOfFirstCosts(t, c, "would not start again", "amqp://127.0.0.1")
	replaceFile(t, definitions, sound, 0o600)
	firstMayStop(t, c)
	replaceFile(t, file, settings+"cluster_queue_limit = 1\n", 0o600)
	if status, text := harness.HTTPAPI(t, c, 1, "GET", "health/checks/node-is-quorum-critical", ""); status == 200 && !strings.Contains(text, "unchecked") {
		t.Errorf("the verdict on the definitions has outlived the limits that it was for: %s", text)
	}
	replaceFile(t, file, settings+"heartbeat = often\n", 0o600)
	stopOfFirstCosts(t, c, "would not start again", "heartbeat")
	harness.HasAll(t, c.Tool("rabbitmq-upgrade", 1, "drain").Stderr, "would not start again")
}

func TestRunningNodesAreAskedAboutANewAuthority(t *testing.T) {
	t.Parallel()
	files, renewed := newAuthority(t, "old").issue("node"), newAuthority(t, "new").issue("node")
	c := cluster.StartEachConfigured(t, 3, func(int) string {
		return "warren.internode.tls.cacertfile = " + files.CA + "\nwarren.internode.tls.certfile = " + files.Cert +
			"\nwarren.internode.tls.keyfile = " + files.Key + "\n"
	})
	replaceFile(t, files.CA, contentOf(t, files.CA)+contentOf(t, renewed.CA), 0o600)
	firstMayStop(t, c)
	replaceFile(t, files.Cert, contentOf(t, renewed.Cert), 0o600)
	replaceFile(t, files.Key, contentOf(t, renewed.Key), 0o600)
	stopOfFirstCosts(t, c, "would not be let back", "authorities that it has read at its start")
}

func TestLastNodeThatServesMQTTMayNotStop(t *testing.T) {
	t.Parallel()
	c := cluster.StartEachConfigured(t, 3, func(node int) string {
		if node == 3 {
			return ""
		}
		return "mqtt.listeners.tcp.1 = " + harness.FreeAddress(t) + "\n"
	})
	firstMayStop(t, c)
	gate := func() cluster.Result { return c.Tool("rabbitmq-queues", 1, "check_if_node_is_quorum_critical") }
	c.Tool("rabbitmq-upgrade", 2, "drain")
	harness.RefusedWith(t, gate(), 69, "no node would serve clients of mqtt")
	c.StopNode(2)
	harness.RefusedWith(t, gate(), 69, "no node would serve clients of mqtt")
}

func TestToolsReachANodeWhoseCertificateNamesOnlyItsHost(t *testing.T) {
	t.Parallel()
	ours := newAuthority(t, "ours")
	files, key := ours.issue("node"), ours.newKey()
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	der := ours.sign(&x509.Certificate{
		SerialNumber: big.NewInt(3), DNSNames: []string{"localhost"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}, key)
	h := cluster.PrepareHosts(t, 1)
	h.SetConfig(1, "warren.internode.tls.cacertfile = "+files.CA+"\nwarren.internode.tls.certfile = "+ours.write("host.pem", "CERTIFICATE", der)+
		"\nwarren.internode.tls.keyfile = "+ours.write("host.key", "PRIVATE KEY", secret)+"\n")
	replaceFile(t, h.ConfigFile(1), strings.Replace(contentOf(t, h.ConfigFile(1)), "address = 127.0.0.1", "address = localhost", 1), 0o600)
	h.Launch(1)
	cluster.Eventually(t, harness.Hang, "a tool reaches the node", func() bool { return h.Command(1, "rabbitmqctl await_startup").Run() == nil })
}

// The command cannot know whether the service names a cookie file.
func TestCheckConfigOnlyWarnsAMemberWithoutItsCookie(t *testing.T) {
	t.Parallel()
	c := cluster.StartEachConfigured(t, 2, func(int) string { return "" })
	c.StopNode(1)
	said, err := exec.Command(cluster.Binary(t), "check-config", "--node", c.Name(1), "--data", c.DataDir(1),
		"--config", filepath.Join(filepath.Dir(c.DataDir(1)), "rabbitmq.conf")).CombinedOutput()
	if err != nil {
		t.Errorf("check-config refuses a node that starts: %v", err)
	}
	harness.HasAll(t, string(said), "would make a new cookie", "is valid")
}

func TestNodeWhoseKeySuitsNoCipherSaysSo(t *testing.T) {
	t.Parallel()
	keys := certificateLoginKeys(harness.FreeAddress(t), newAuthority(t, "ours").issue("node")) +
		"ssl_options.versions.1 = tlsv1.2\nssl_options.ciphers.1 = ECDHE-RSA-AES256-GCM-SHA384\n"
	h := outOfServiceWithoutTCP(t, keys, "no handshake succeeds")
	said, err := h.Command(1, "warren check-config --data "+h.DataDir(1)).CombinedOutput()
	if err != nil {
		t.Errorf("check-config refuses a node that starts: %v", err)
	}
	harness.HasAll(t, string(said), "does not suit its listeners")
}

func TestNodeWithTheAddressOfAnotherIsFound(t *testing.T) {
	t.Parallel()
	s := newManualHosts(t, 3)
	s.formByHand()
	own := contentOf(t, s.ConfigFile(3))
	copied := strings.Replace(own, "address = "+s.InternodeAddress(3), "address = "+s.InternodeAddress(2), 1)
	restartWith := func(settings string, seconds int) error {
		s.End(3, syscall.SIGTERM)
		replaceFile(t, s.ConfigFile(3), settings, 0o600)
		s.Launch(3)
		return s.Command(3, fmt.Sprint("rabbitmqctl await_startup --timeout ", seconds)).Run()
	}
	// The node comes up only if the leader reaches it before it has heard of the wrong address.
	for attempts := 20; restartWith(copied, 5) != nil; attempts-- {
		if err := restartWith(own, 120); err != nil || attempts == 0 {
			t.Fatalf("the node does not start, with %d attempts left: %v", attempts, err)
		}
	}
	harness.ComesToHave(t, func() string { _, text := harness.HTTPAPI(t, s.Cluster, 1, "GET", "findings", ""); return text }, "no_new_links")
}
