//go:build ci

package integration

import (
	"crypto/x509"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// A node that runs and turns clients away is reported by every tool, and no gate counts on it.
func TestNodesThatTurnClientsAway(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 3, "connection_max = 2")
	gate := func() cluster.Result { return c.Tool("rabbitmq-queues", 1, "check_if_node_is_quorum_critical") }
	c.Ctl(3, "suspend_listeners")
	if r := gate(); r.Code != 0 {
		t.Fatalf("while node 2 has room: %+v", r)
	}
	c.Ctl(1, "set_vhost_limits", `{"max-connections":2}`)
	for range 2 {
		conn, err := amqp091.Dial(c.URI(2))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	harness.RefusedWith(t, gate(), 69, "no node would serve clients")
	harness.RefusedWith(t, c.Tool("rabbitmq-diagnostics", 2, "check_virtual_hosts"), 69, "connection_max")
	for _, check := range []string{
		"health/checks/is-in-service", "health/checks/ready-to-serve-clients", "health/checks/virtual-hosts", "aliveness-test/%2F",
	} {
		if status, text := harness.HTTPAPI(t, c, 2, "GET", check, ""); status != 503 || !strings.Contains(text, "connection_max") {
			t.Errorf("%s answers %d %s", check, status, text)
		}
	}
	kinds, status := diagnose(t, c, 1)
	for _, kind := range []string{"clients_refused", "vhost_full"} {
		if status == 0 || !slices.ContainsFunc(kinds, func(found string) bool { return strings.Contains(found, kind) }) {
			t.Errorf("the doctor exits with %d and finds %v, without %s", status, kinds, kind)
		}
	}
}

func TestNodeWithoutClientListenerIsNotInService(t *testing.T) {
	t.Parallel()
	outOfServiceWithoutTCP(t, "", "no listener")
}

// outOfServiceWithoutTCP starts a node that serves nobody. No other node serves better, so with a listener its check
// passes, and only warns.
func outOfServiceWithoutTCP(t *testing.T, keys, reason string) *cluster.Hosts {
	t.Helper()
	h := cluster.PrepareHosts(t, 1)
	h.SetConfig(1, keys)
	settings, err := os.ReadFile(h.ConfigFile(1))
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.DeleteFunc(strings.Split(string(settings), "\n"), func(l string) bool { return strings.HasPrefix(l, "listeners.tcp") })
	if err := os.WriteFile(h.ConfigFile(1), []byte(strings.Join(lines, "\n")+"\nlisteners.tcp = none\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	h.Launch(1)
	cluster.Eventually(t, harness.Hang, "the node is up", func() bool { return h.Command(1, "rabbitmqctl await_startup").Run() == nil })
	status, text := harness.HTTPAPI(t, h.Cluster, 1, "GET", "health/checks/is-in-service", "")
	if (status == 503) != (keys == "") || !strings.Contains(text, reason) {
		t.Errorf("is-in-service answers %d %s", status, text)
	}
	return h
}

func TestCheckConfigOfADataDirectoryThatCannotStart(t *testing.T) {
	t.Parallel()
	h := cluster.PrepareHosts(t, 1)
	h.SetConfig(1, "")
	h.Launch(1)
	cluster.Eventually(t, harness.Hang, "the node is up", func() bool { return h.Command(1, "rabbitmqctl await_startup").Run() == nil })
	h.End(1, syscall.SIGTERM)
	for damage, want := range map[string]string{
		"true":                                  "is valid",
		"mv raft r && ln -s r raft":             "is valid",
		": > raft/raft.db":                      "cut short",
		"truncate -s 4096 raft/raft.db":         "cut short",
		"rm node && : > raft/raft.db":           "cut short",
		"rm -r raft":                            "are missing",
		"rm raft/raft.db":                       "are missing",
		"rm -r raft && touch raft":              "is not a directory",
		"rm -r queues && touch queues":          "is not a directory",
		"rm -r queues && ln -s nowhere queues":  "is a link to nowhere",
		"rm -r raft && ln -s nowhere raft":      "is a link to nowhere",
		"rm raft/raft.db && mkdir raft/raft.db": "is not a regular file",
	} {
		dir := filepath.Join(t.TempDir(), "data")
		if said, err := h.Shell("cp -a " + h.DataDir(1) + " " + dir + " && cd " + dir + " && " + damage).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", damage, err, said)
		}
		check := h.Command(1, "warren check-config --data "+dir)
		said, _ := check.CombinedOutput()
		if code := check.ProcessState.ExitCode(); (code == 78) == (want == "is valid") || !strings.Contains(string(said), want) {
			t.Errorf("after %s, check-config exits with %d: %s", damage, code, said)
		}
	}
}

func TestNodeWithOnlyAnExpiredCertificateSaysSo(t *testing.T) {
	t.Parallel()
	ours := newAuthority(t, "ours")
	files, key := ours.issue("node"), ours.newKey()
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	expired := ours.sign(&x509.Certificate{SerialNumber: big.NewInt(3), NotBefore: ours.cert.NotBefore, NotAfter: time.Now().Add(-time.Minute)}, key)
	files.Cert, files.Key = ours.write("old.pem", "CERTIFICATE", expired), ours.write("old.key", "PRIVATE KEY", secret)
	h := outOfServiceWithoutTCP(t, certificateLoginKeys(harness.FreeAddress(t), files), "certificate is not valid")

	// Half of a renewal leaves the listener with the old certificate, whatever the file says.
	renewed := ours.issue("new")
	install := func(from, to string) {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	inService := func() bool {
		_, text := harness.HTTPAPI(t, h.Cluster, 1, "GET", "health/checks/is-in-service", "")
		return text == `{"status":"ok"}`
	}
	install(renewed.Cert, files.Cert)
	said, _ := h.Command(1, "warren doctor").CombinedOutput()
	if inService() || !strings.Contains(string(said), "has expired") || !strings.Contains(string(said), "still uses this certificate") {
		t.Errorf("after half of a renewal the node is in service, or the doctor misses the old certificate:\n%s", said)
	}
	install(renewed.Key, files.Key)
	cluster.Eventually(t, harness.Hang, "the node is in service with the new pair", inService)
}
