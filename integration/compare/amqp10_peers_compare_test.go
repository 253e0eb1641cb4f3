//go:build compare

package compare

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestAMQP10RestartsWithProton(t *testing.T) {
	address, file := fmt.Sprint("127.0.0.1:", harness.FreePort(t)), filepath.Join(t.TempDir(), "queue")
	var server *exec.Cmd
	start := func() {
		server = exec.Command("/usr/bin/python3", "testdata/proton_broker.py", address, file)
		server.Stderr = t.Output()
		if err := server.Start(); err != nil {
			t.Fatal(err)
		}
	}
	kill := func() { _, _ = server.Process.Kill(), server.Wait() }
	start()
	defer kill()
	thereAndBack(t, "amqp://"+address, "far", func() { kill(); start() })
}

func TestShovelsWithArtemis(t *testing.T) {
	install(t, "maven", "../clients/artemis", "artemis")
	dir, port := t.TempDir(), fmt.Sprint(harness.FreePort(t))
	var server *exec.Cmd
	start := func() {
		server = exec.Command("../clients/artemis/run", dir, port)
		server.Stderr = t.Output()
		if err := server.Start(); err != nil {
			t.Fatal(err)
		}
		cluster.Eventually(t, 4*harness.Hang, "Artemis listens", func() bool {
			nc, err := net.Dial("tcp", "127.0.0.1:"+port)
			return err == nil && nc.Close() == nil
		})
	}
	end := func(how os.Signal) { _, _ = server.Process.Signal(how), server.Wait() }
	defer end(os.Kill)
	start()
	for _, how := range []os.Signal{os.Kill, syscall.SIGTERM} {
		t.Run(how.String(), func(t *testing.T) {
			thereAndBack(t, "amqp://guest:guest@127.0.0.1:"+port, "far", func() { end(how); start() })
		})
	}
}

func TestAMQP10RestartsWithRabbitMQ(t *testing.T) {
	for _, version := range []string{"4.2.5", "3.13.7"} {
		t.Run(version, func(t *testing.T) {
			t.Setenv("PEER_VERSION", version)
			p := startSinglePeer(t)
			p.must(t, "plugins", "1", "enable", "rabbitmq_amqp1_0")
			p.ask(t, "PUT", "queues/%2F/far", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
			thereAndBack(t, "amqp://guest:guest@"+p.address, "/amq/queue/far", func() { p.crash(t) })
		})
	}
}

// thereAndBack has one shovel send messages to another broker, and one fetch them. Each side is killed meanwhile.
func thereAndBack(t *testing.T, uri, address string, restartPeer func()) {
	const batch = 3000
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	c.Ctl(1, "set_parameter", "shovel", "push", fmt.Sprintf(`{"src-uri":"amqp://","src-queue":"out","src-prefetch-count":50,
		"dest-protocol":"amqp10","dest-uri":%q,"dest-address":%q,"reconnect-delay":1}`, uri, address))
	c.Ctl(1, "set_parameter", "shovel", "pull", fmt.Sprintf(`{"dest-uri":"amqp://","dest-queue":"in","src-prefetch-count":200,
		"src-protocol":"amqp10","src-uri":%q,"src-address":%q,"reconnect-delay":1}`, uri, address))
	cluster.Eventually(t, harness.Hang, "both shovels run", func() bool {
		return strings.Count(c.Ctl(1, "shovel_status")+c.Ctl(2, "shovel_status")+c.Ctl(3, "shovel_status"), "running") == 2
	})
	missing := map[string]bool{}
	receiveUntil := func(left int) {
		conn, ch := harness.ChannelTo(t, c.URI(1))
		defer conn.Close()
		for end := time.Now().Add(2 * harness.Hang); len(missing) > left; {
			d, _, err := ch.Get("in", true)
			delete(missing, string(d.Body))
			if err != nil || time.Now().After(end) {
				t.Fatalf("%d messages are missing: %v\n%s", len(missing), err, c.Ctl(1, "shovel_status"))
			}
			if d.Body == nil {
				time.Sleep(10 * time.Millisecond)
			}
		}
	}
	restartWarren := func() {
		for node := 1; node <= 3; node++ {
			c.Kill(node)
		}
		c.StartNodes(1, 2, 3)
	}
	for round, restart := range []func(){restartPeer, restartWarren} {
		_, ch := harness.ChannelTo(t, c.URI(1))
		err := ch.Tx()
		for i := 0; i < batch && err == nil; i++ {
			body := strconv.Itoa(round*batch + i)
			if i%500 == 0 { // of many frames
				body += strings.Repeat(".", 1500_000)
			}
			missing[body] = true
			err = ch.Publish("", "out", false, false, amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent})
		}
		if err != nil || ch.TxCommit() != nil {
			t.Fatalf("the messages were not published: %v", err)
		}
		receiveUntil(batch - 10)
		restart()
		receiveUntil(0)
	}
	for line := range strings.Lines(c.Log(1) + c.Log(2) + c.Log(3)) {
		restarted := strings.Contains(line, "the connection was lost") || strings.Contains(line, "amqp:connection:forced")
		if strings.Contains(line, "closed the channel") && !restarted {
			t.Errorf("a shovel has failed without a restart: %s", line)
		}
	}
}

// TestAMQP10GoClient runs the tests of RabbitMQ's Go client, unchanged, against a node on the usual ports. Those that are
// left out dial other hosts, or need certificates or tokens.
func TestAMQP10GoClient(t *testing.T) {
	c := cluster.StartConfigured(t, 1, "listeners.tcp.1 = 127.0.0.1:5672\nmanagement.tcp.port = 15672\nanonymous_login_user = guest")
	for _, line := range []string{"add_user user_1 user_1", "add_vhost vhost_user_1", "set_permissions -p vhost_user_1 user_1 .* .* .*"} {
		c.Ctl(1, strings.Fields(line)...)
	}
	passed := 0
	for _, s := range ginkgoSpecs(t, "github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp", "v0.4.0",
		"-test.run '^TestPkg$' -ginkgo.skip 'one correct uri|wrong Port|wrong Host|wrong uris|Environment strategy|TLS|OAuth2 Tests'") {
		switch {
		case s.State == "passed" && s.LeafNodeText != "":
			passed++
		case s.Failure.Message != "" && !strings.Contains(s.Failure.Message, "filter expressions"):
			t.Errorf("%s: %.500s", s.LeafNodeText, s.Failure.Message)
		}
	}
	t.Logf("%d passed", passed)
	if passed < 138 {
		t.Error("too few passed")
	}
}
