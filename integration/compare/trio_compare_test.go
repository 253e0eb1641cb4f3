//go:build compare

package compare

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// installed is where the scripts of integration/clients put what they install.
const installed = "../../.warren/clients"

func install(t *testing.T, script string, args ...string) {
	t.Helper()
	if err := run(exec.CommandContext(t.Context(), "../clients/"+script, args...)); err != nil {
		t.Fatalf("%s %v: %v", script, args, err)
	}
}

// trio is three nodes of Warren or of RabbitMQ.
type trio struct {
	amqp, stomp []string
	api         *singlePeer // the first node's HTTP API
	mirrors     bool
	// takeOut has a node meet a kill, a drain or a restart.
	takeOut func(event string, node int) (bringBack func())
}

// startTrio starts a release of RabbitMQ, or Warren for "".
func startTrio(t *testing.T, release string) *trio {
	n := &trio{mirrors: !strings.HasPrefix(release, "4.")}
	for range 3 {
		n.stomp = append(n.stomp, fmt.Sprint("127.0.0.1:", harness.FreePort(t)))
	}
	if release == "" {
		n.startWarren(t)
	} else {
		n.startRabbitMQ(t, release)
	}
	return n
}

func (n *trio) configuration(node int) string {
	return "stomp.listeners.tcp.1 = " + n.stomp[node-1] + "\n"
}

func (n *trio) startWarren(t *testing.T) {
	c := cluster.StartEachConfigured(t, 3, n.configuration)
	n.amqp, n.api = []string{c.Address(1), c.Address(2), c.Address(3)}, &singlePeer{management: c.HTTPAddress(1)}
	upgrade := func(node int, verb string) {
		if r := c.Tool("rabbitmq-upgrade", node, verb); r.Code != 0 {
			t.Fatalf("%s node %d: %+v", verb, node, r)
		}
	}
	n.takeOut = func(event string, node int) func() {
		switch event {
		case "drain":
			upgrade(node, "drain")
			return func() { upgrade(node, "revive") }
		case "kill":
			c.Kill(node)
		default:
			c.StopNode(node)
		}
		return func() { c.StartNode(node) }
	}
}

func (n *trio) startRabbitMQ(t *testing.T, release string) {
	p, conf := &peer{peerScript, t.TempDir()}, filepath.Join(t.TempDir(), "extra.conf")
	t.Setenv("PEER_VERSION", release)
	t.Setenv("PLUGINS", "rabbitmq_management rabbitmq_stomp rabbitmq_amqp1_0")
	t.Setenv("EXTRA_CONF", conf)
	t.Cleanup(func() { // nodes that are shut down in order take long
		for _, args := range [][]string{{"kill", "1"}, {"kill", "2"}, {"kill", "3"}, {"wipe"}} {
			_ = p.command(context.Background(), "", args...).Run() // it may be down
		}
	})
	start := func(node int) {
		if err := os.WriteFile(conf, []byte(n.configuration(node)), 0o600); err != nil {
			t.Fatal(err)
		}
		p.must(t, "start", strconv.Itoa(node)) // those before it run already
	}
	base, _ := strconv.Atoi(peerPort)
	for node := 1; node <= 3; node++ {
		start(node)
		n.amqp = append(n.amqp, fmt.Sprint("127.0.0.1:", base+node))
	}
	n.api = &singlePeer{management: fmt.Sprint("http://127.0.0.1:", base+11)}
	n.takeOut = func(event string, node int) func() {
		switch i := strconv.Itoa(node); event {
		case "drain":
			p.must(t, "upgrade", i, "drain")
			return func() { p.must(t, "upgrade", i, "revive") }
		case "kill":
			p.must(t, "kill", i)
		default:
			p.must(t, "stop-node", i)
		}
		return func() { start(node) }
	}
}

// addVHost makes a virtual host whose durable queues have three copies.
func (n *trio) addVHost(t *testing.T, name string) {
	if n.mirrors {
		n.api.ask(t, "PUT", "vhosts/"+name, `{}`)
		n.api.ask(t, "PUT", "policies/"+name+"/ha", `{"pattern":".","definition":{"ha-mode":"all","ha-sync-mode":"automatic"}}`)
	} else {
		n.api.ask(t, "PUT", "vhosts/"+name, `{"default_queue_type":"quorum"}`)
	}
}

// awaitCopies waits, as an operator does, until the next node may go.
func (n *trio) awaitCopies(t *testing.T) {
	type queue struct {
		Durable, Exclusive bool
		Online             []string
		Mirrors            []string `json:"synchronised_slave_nodes"`
	}
	cluster.Eventually(t, 4*harness.Hang, "all queues have three copies", func() bool {
		time.Sleep(time.Second / 2)
		var all []queue
		return harness.GetJSON(t, n.api.management+"/api/queues?columns=durable,exclusive,online,synchronised_slave_nodes", &all) &&
			!slices.ContainsFunc(all, func(q queue) bool { return q.Durable && !q.Exclusive && len(q.Online) < 3 && len(q.Mirrors) < 2 })
	})
}
