//go:build ci

package integration

import (
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// A node on a new disk serves clients at once, but is ready only when it has the copies that come by themselves.
func TestReadyWithItsCopies(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 3, "mirroring_sync_max_throughput = 20kB\n")
	c.Ctl(1, "set_policy", "manual", "^manual", `{"ha-mode":"all"}`)
	_, ch := harness.DialChannel(t, c, 1)
	harness.DeclareWith(t, ch, "orders", amqp.Table{"x-queue-type": "quorum"})
	harness.DeclareWith(t, ch, "manual", nil)
	for _, queue := range []string{"orders", "manual"} {
		harness.AwaitCopiesAt(t, c, 1, queue, "three copies", harness.InSync(2))
		harness.PublishBodies(t, c, 1, queue, 1, 400, 20_000)
	}
	c.StopNode(3)
	if err := os.RemoveAll(c.DataDir(3)); err != nil {
		t.Fatal(err)
	}
	c.StartNode(3)
	check := func(name string) cluster.Result { return c.Tool("rabbitmq-diagnostics", 3, name) }
	cluster.Eventually(t, time.Minute, "the node serves", func() bool { return check("check_in_service").Code == 0 })
	harness.RefusedWith(t, check("check_ready"), 69, "still copying queues (2), such as 'orders'")
	harness.RefusedWith(t, c.Tool("rabbitmq-upgrade", 2, "await_safe_stop", "-t", "3"), 69, "still needs the node")

	c.Ctl(1, "delete_queue", "orders")
	harness.RefusedWith(t, check("check_ready"), 69, "still copying queues (1), such as 'manual'")
	c.Ctl(1, "purge_queue", "manual")
	cluster.Eventually(t, time.Minute, "the node is ready", func() bool { return check("check_ready").Code == 0 })
	harness.RefusedWith(t, c.Tool("rabbitmq-upgrade", 2, "await_safe_stop"), 0, "")
	c.Ctl(3, "set_policy", "manual", "^manual", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	harness.RefusedWith(t, check("check_ready"), 0, "is ready")
}

func TestProbesPassWithoutAnotherNode(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "pair", "^",
		`{"ha-mode":"nodes","ha-params":["`+c.Name(2)+`","`+c.Name(3)+`"],"ha-sync-mode":"automatic","ha-promote-on-failure":"when-synced"}`)
	harness.DeclareQueue(t, c, 3, "down")
	c.StopNode(2)
	harness.PublishBodies(t, c, 3, "down", 1, 1, 0)
	c.StopNode(3)
	c.StartNode(2)
	cluster.Eventually(t, time.Minute, "the probes pass", func() bool {
		status, _ := harness.HTTPAPI(t, c, 2, "GET", "health/checks/reached-target-cluster-size", "")
		return status == http.StatusOK && c.Tool("rabbitmq-diagnostics", 2, "check_ready").Code == 0
	})
}

func TestHostsAreInstalledInTurn(t *testing.T) {
	t.Parallel()
	c := cluster.Prepare(t, 2)
	spawnAndWait := func() cluster.Result {
		c.Spawn(1)
		cluster.Eventually(t, time.Minute, "the node answers", func() bool { return c.Tool("rabbitmqctl", 1, "ping").Code == 0 })
		return c.Tool("rabbitmqctl", 1, "wait", "--pid", strconv.Itoa(os.Getpid()), "--timeout", "6")
	}
	harness.RefusedWith(t, spawnAndWait(), 0, "as soon as these peers run: "+c.Name(2))
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "await_startup", "--timeout", "2"), 75, c.Name(2)+" did not answer")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "add_vhost", "shop", "--timeout", "2"), 64, "the command waits until")
	c.Spawn(2)
	c.Ctl(1, "add_vhost", "shop")
	c.Ctl(2, "add_vhost", "office")

	c.Kill(1)
	c.Kill(2)
	if r := spawnAndWait(); r.Code == 0 {
		t.Errorf("wait succeeds on a member without its majority: %s", r.Stdout)
	}
}

func TestRecoverBehindProxy(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 2)
	c.Kill(1)
	harness.RefusedWith(t, c.RecoverWith(1, "--lost", c.Name(2), "--behind-proxy"), 69, "answers at")
	c.Kill(2)
	proxy, err := net.Listen("tcp", c.InternodeAddress(2))
	if err != nil {
		t.Fatal(err)
	}
	var accepting sync.WaitGroup
	defer accepting.Wait()
	defer proxy.Close()
	accepting.Go(func() {
		for {
			conn, err := proxy.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	})
	harness.RefusedWith(t, c.Recover(1, c.Name(2)), 69, "add --behind-proxy")
	harness.RefusedWith(t, c.RecoverWith(1, "--lost", c.Name(2), "--behind-proxy"), 0, "a cluster of its own")
}
