package integration

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func portOpen(c *cluster.Cluster, i int) bool {
	conn, err := net.Dial("tcp", c.Address(i))
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

// check-config reads the metadata in the data directory, also while the node runs.
func TestCheckConfigOfAWitnessWithQueues(t *testing.T) {
	t.Parallel()
	h := cluster.PrepareHosts(t, 1)
	h.SetConfig(1, "")
	h.Launch(1)
	cluster.Eventually(t, harness.Hang, "the node is up", func() bool { return h.Command(1, "rabbitmqctl await_startup").Run() == nil })
	harness.HTTPAPI(t, h.Cluster, 1, "PUT", "queues/%2F/q", `{"durable":true}`)
	h.SetConfig(1, "warren.witness = true")
	check := h.Command(1, "warren check-config --data "+h.DataDir(1))
	if said, _ := check.CombinedOutput(); check.ProcessState.ExitCode() != 78 || !strings.Contains(string(said), "cannot become a witness") {
		t.Errorf("exit %d: %s", check.ProcessState.ExitCode(), said)
	}
}

// muteConn is the connection of a client that, once it is muted, answers nothing.
type muteConn struct {
	net.Conn
	muted *atomic.Bool
}

func (c muteConn) Write(p []byte) (int, error) {
	if c.muted.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c muteConn) Close() error { return nil }

func connectMuteClient(t *testing.T, c *cluster.Cluster, i int) {
	t.Helper()
	socket, err := net.Dial("tcp", c.Address(i))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.Close() })
	conn := muteConn{socket, new(atomic.Bool)}
	login := []amqp091.Authentication{&amqp091.PlainAuth{Username: "guest", Password: "guest"}}
	if _, err := amqp091.Open(conn, amqp091.Config{SASL: login, Vhost: "/", Locale: "en_US"}); err != nil {
		t.Fatal(err)
	}
	conn.muted.Store(true)
}
