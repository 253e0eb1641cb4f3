//go:build ci

package integration

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/mqtt/packet"
	"warren/integration/cluster"
	"warren/integration/harness"
)

func doctorComesToSay(t *testing.T, c *cluster.Cluster, wanted ...string) {
	t.Helper()
	harness.ComesToHave(t, func() string { return c.Tool("warren", 1, "doctor").Stdout }, wanted...)
}

// Each file is damaged under a node that runs, and mended again.
func TestDamagedTLSFilesAreFound(t *testing.T) {
	t.Parallel()
	ours, web, metrics := newAuthority(t, "ours").issue("node"), newAuthority(t, "web").issue("node"), newAuthority(t, "metrics").issue("node")
	keys := func(group, authority, cert, key string) string {
		return fmt.Sprintf("%s.port = %d\n%[1]s.cacertfile = %[3]s\n%[1]s.certfile = %[4]s\n%[1]s.keyfile = %[5]s\n%[1]s.verify = verify_peer\n",
			group, harness.FreePort(t), authority, cert, key)
	}
	c := cluster.StartEachConfigured(t, 3, func(node int) string {
		if node > 1 {
			return ""
		}
		return certificateLoginKeys(harness.FreeAddress(t), ours) + keys("web_mqtt.ssl", web.CA, web.Cert, web.Key) +
			keys("prometheus.ssl", metrics.CA, metrics.Cert, metrics.Key)
	})
	gate := func() cluster.Result { return c.Tool("rabbitmq-queues", 1, "check_if_node_is_quorum_critical") }
	replace := func(file string, content []byte) {
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{ours.CA, web.CA, metrics.CA, metrics.Key} {
		whole, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		replace(file, whole[:100])
		doctorComesToSay(t, c, "the next start fails")
		harness.RefusedWith(t, gate(), 69, "would not start again")
		if file == ours.CA {
			replace(file, append(whole[:len(whole):len(whole)], whole[:100]...))
			doctorComesToSay(t, c, "A part of "+file+" is damaged")
			harness.RefusedWith(t, c.Tool("rabbitmq-diagnostics", 1, "check_certificate_expiration", "--within", "0"), 69, file)
		}
		replace(file, whole)
	}
	cluster.Eventually(t, harness.Hang, "the node may stop", func() bool { return gate().Code == 0 })
}

// The tools need the same files, so the HTTP API is asked.
func TestDamagedInternodeAuthorityIsFound(t *testing.T) {
	t.Parallel()
	files := newAuthority(t, "ours").issue("node")
	h := cluster.PrepareHosts(t, 1)
	h.SetConfig(1, "warren.internode.tls.cacertfile = "+files.CA+"\nwarren.internode.tls.certfile = "+files.Cert+
		"\nwarren.internode.tls.keyfile = "+files.Key+"\n")
	h.Launch(1)
	cluster.Eventually(t, harness.Hang, "the node is up", func() bool { return h.Command(1, "rabbitmqctl await_startup").Run() == nil })
	another, err := os.ReadFile(newAuthority(t, "another").issue("node").CA)
	if err != nil {
		t.Fatal(err)
	}
	for content, want := range map[string]string{"": "the next start fails", string(another): "other nodes would refuse"} {
		if err := os.WriteFile(files.CA, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		harness.Fleet{Cluster: h.Cluster}.Answers(t, "findings", want)
	}
}

func TestNodeWithOnlyMQTTOverTLSAndNoRevocationListSaysSo(t *testing.T) {
	t.Parallel()
	ours, lists := newAuthority(t, "ours"), t.TempDir()
	ours.revoke(7)
	keys := "mqtt." + certificateLoginKeys(harness.FreeAddress(t), ours.issue("node")) +
		"ssl_options.fail_if_no_peer_cert = true\nssl_options.crl_check = peer\nwarren.crl.directories.1 = " + lists
	h := outOfServiceWithoutTCP(t, keys, "no current revocation list")
	for command, want := range map[string]string{
		"warren doctor": "is missing", "warren check-config --data " + h.DataDir(1): "would turn all clients away",
	} {
		if said, err := h.Command(1, command).CombinedOutput(); err == nil || !strings.Contains(string(said), want) {
			t.Errorf("%s: %v: %s", command, err, said)
		}
	}
	if err := os.Rename(filepath.Join(ours.dir, "list.pem"), filepath.Join(lists, "list.pem")); err != nil {
		t.Fatal(err)
	}
	harness.Fleet{Cluster: h.Cluster}.Answers(t, "health/checks/is-in-service", `{"status":"ok"}`)
}

func TestNodeWhoseOnlyProtocolLacksItsDefaultsSaysSo(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"mqtt.vhost", "mqtt.exchange", "stomp.default_vhost"} {
		protocol, _, _ := strings.Cut(key, ".")
		outOfServiceWithoutTCP(t, protocol+".listeners.tcp.1 = "+harness.FreeAddress(t)+"\n"+key+" = nope\n", key+" names does not exist")
	}
}

// The node stays in service for AMQP, but no gate counts on it for the clients of that port.
func TestFullPortOfOneProtocol(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, 3, "web_mqtt.max_connections = 1\n")
	f.Connect(t, f.Web, packet.Login{Version: packet.V5, ClientID: "tab", Clean: true})
	doctorComesToSay(t, f.Cluster, "(http/web-mqtt)", "web_mqtt.max_connections")
	f.Measures(t, "warren_refusing_clients 1")
	f.Answers(t, "health/checks/is-in-service", `"ok"`)
	f.Ctl(3, "suspend_listeners")
	harness.RefusedWith(t, f.Tool("rabbitmq-queues", 2, "check_if_node_is_quorum_critical"), 69, "no node would serve clients of http/web-mqtt")
	harness.HasAll(t, f.Tool("rabbitmq-upgrade", 2, "drain").Stderr, "no other node serves the clients of this one")
}

func TestLimitsOfUsersAndVHostsAreFound(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	c.Ctl(1, "set_user_limits", "guest", `{"max-channels":1}`)
	c.Ctl(1, "set_vhost_limits", `{"max-queues":1}`)
	conn, err := amqp091.Dial(c.URI(1))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		_, err = ch.QueueDeclare("only", true, false, false, false, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	doctorComesToSay(t, c, "'guest' has 1 of 1 channels", "Vhost '/' refuses new queues")
	c.Ctl(1, "set_user_limits", "guest", `{"max-connections":1}`)
	doctorComesToSay(t, c, "'guest' has 1 of 1 connections")
	c.Ctl(1, "delete_user", "guest")
	doctorComesToSay(t, c, "Nobody can log in")
}

func TestCheckConfigWarnsOfLogFilesAndMissingUsers(t *testing.T) {
	t.Parallel()
	h := cluster.PrepareHosts(t, 1)
	for keys, want := range map[string]string{
		"log.file = " + t.TempDir(): "is a directory", "log.dir = " + h.ConfigFile(1): "not a directory",
		"load_definitions = " + t.TempDir(): "nobody can log in",
	} {
		h.SetConfig(1, keys+"\n")
		if said, err := h.Command(1, "warren check-config --data "+h.DataDir(1)).CombinedOutput(); err != nil || !strings.Contains(string(said), want) {
			t.Errorf("with %s: %v: %s", keys, err, said)
		}
	}
	h.SetConfig(1, "default_limits.vhosts.1.max_queues = 0\ndefault_limits.vhosts.1.max_connections = -1\n")
	said, err := h.Command(1, "warren check-config --data "+h.DataDir(1)).CombinedOutput()
	if err != nil || strings.Contains(string(said), "nobody can log in") {
		t.Errorf("with defaults for the first virtual host: %v: %s", err, said)
	}
}

// Node 1 of two loses its majority, so the silent node is never declared down.
func TestDeviceListSaysWhatItLacks(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, 2, "")
	if _, text := harness.HTTPAPI(t, f.Cluster, 1, "GET", "mqtt/devices?page=1", ""); strings.Contains(text, "warren_incomplete") {
		t.Errorf("while all nodes answer: %s", text)
	}
	f.Signal(2, syscall.SIGSTOP)
	defer f.Signal(2, syscall.SIGCONT)
	f.Answers(t, "mqtt/devices?page=1", `"warren_incomplete":"A node does not answer`)
	answer, err := http.Get(strings.Replace(f.HTTPAddress(1), "://", "://guest:guest@", 1) + "/api/mqtt/devices")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	harness.HasAll(t, answer.Header.Get("Warren-Incomplete"), "A node does not answer")
	harness.HasAll(t, f.Tool("rabbitmqctl", 1, "list_mqtt_connections").Stderr, "did not list their clients")
}

func TestPurgeOfAQueueThatIsDownSaysWhy(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	if status, text := harness.HTTPAPI(t, c, 3, "PUT", "queues/%2F/solo", `{"durable":true}`); status != 201 {
		t.Fatalf("%d %s", status, text)
	}
	c.StopNode(3)
	harness.ComesToHave(t, func() string { return c.Tool("rabbitmqctl", 1, "purge_queue", "solo").Stderr }, "is down or inaccessible")
}
