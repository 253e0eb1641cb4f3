//go:build browser

package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// lengthsOf returns the samples of a queue's length that a node has, by their times.
func lengthsOf(t *testing.T, c *cluster.Cluster, node int, queue string) map[int64]int {
	var answer struct {
		Details struct {
			Samples []struct{ Sample, Timestamp int64 }
		} `json:"messages_details"`
	}
	_, text := harness.HTTPAPI(t, c, node, "GET", "queues/%2F/"+queue+"?lengths_age=600&lengths_incr=5", "")
	_ = json.Unmarshal([]byte(text), &answer) // a node that is starting has none
	all := map[int64]int{}
	for _, s := range answer.Details.Samples {
		all[s.Timestamp] = int(s.Sample)
	}
	return all
}

// night is a cluster whose queue "orders" grows before each incident.
type night struct {
	t       *testing.T
	c       *cluster.Cluster
	length  int
	lengths map[int64]int // before the incidents, by their times
}

// grow adds messages, and waits until the nodes have a sample of them.
func (n *night) grow(nodes ...int) {
	n.t.Helper()
	publishMany(n.t, n.c, "orders", 100)
	n.length += 100
	cluster.Eventually(n.t, harness.Hang, fmt.Sprint("the nodes have a sample of ", n.length), func() bool {
		for at, length := range lengthsOf(n.t, n.c, nodes[0], "orders") {
			if length == n.length && !slices.ContainsFunc(nodes, func(i int) bool { return lengthsOf(n.t, n.c, i, "orders")[at] != length }) {
				n.lengths[at] = length
				return true
			}
		}
		return false
	})
}

func (n *night) told(node int, text string) {
	n.t.Helper()
	cluster.Eventually(n.t, harness.Hang, "the history has: "+text, func() bool {
		_, all := harness.HTTPAPI(n.t, n.c, node, "GET", "incidents", "")
		return strings.Contains(all, text)
	})
}

// whole waits until all nodes serve clients and have their copies. A node that is still paused lists what it knew last.
func (n *night) whole() {
	n.t.Helper()
	for i := 1; i <= n.c.Nodes; i++ {
		cluster.Eventually(n.t, harness.Hang, n.c.Name(i)+" is in service", func() bool {
			status, _ := harness.HTTPAPI(n.t, n.c, i, "GET", "health/checks/is-in-service", "")
			return status == 200
		})
	}
	cluster.Eventually(n.t, harness.Hang, "all copies are back", func() bool {
		return strings.Count(n.c.Tool("rabbitmqctl", 1, "-s", "list_queues", "synchronised_slave_pids").Stdout, "<") == 2
	})
}

var nightScreens = []string{"", "history", "synchronisations", "nodes", "nodes/rabbit3%40localhost", "queues", "queues/%2F/orders", "queues/%2F/alone", "shovels"}

// orAll returns all screens if pictures of them are asked for, and otherwise those that a scene changes most.
func orAll(screens ...string) []string {
	if os.Getenv("SCREENS") == "" {
		return screens
	}
	return append(slices.Clone(nightScreens), "copies", "connections", "channels", "exchanges", "exchanges/%2F/amq.topic", "federation",
		"policies", "vhosts", "vhosts/%2F", "users", "users/guest", "feature-flags", "adoption", "definitions")
}

// A night has a crash, a failing shovel, a lost majority and a rolling restart. In the morning a node tells all of it,
// although it was dead for part of the night, and every node has restarted since.
func TestConsoleAfterANight(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	n := &night{t: t, c: c, lengths: map[int64]int{}}
	c.Ctl(1, "set_policy", "ha", "^orders$", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	harness.DeclareQueue(t, c, 3, "orders")
	harness.DeclareQueue(t, c, 3, "alone")
	n.whole()
	n.grow(1, 2, 3)

	c.Kill(3)
	c.Ctl(1, "set_parameter", "shovel", "export", `{"src-uri":"amqp://","src-queue":"out","dest-uri":"amqp:///missing","dest-queue":"in"}`)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.signIn("guest", "guest")
	b.sees("1 queue is down", "1 shovel moves no messages")
	b.open("synchronisations")
	b.sees("No mirror can be synchronised now")
	b.open("nodes/rabbit3%40localhost")
	b.sees("While it is away", "Since ", "alone", "forget_cluster_node rabbit3@localhost")
	b.showsWell("night-node-down", orAll(nightScreens...))
	n.grow(1, 2)
	n.told(1, "Shovel 'export' failed")

	c.Kill(2)
	n.told(1, "rabbit1@localhost paused")
	b.showsWell("night-no-majority", orAll("", "history"))
	paused := time.Now().UnixMilli()
	cluster.Eventually(t, harness.Hang, "a round of samples has passed", func() bool {
		_, text := harness.HTTPAPI(t, c, 1, "GET", "nodes/rabbit1@localhost?node_stats_age=0&node_stats_incr=5&columns=mem_used_details.samples", "")
		var at int64
		_, _ = fmt.Sscan(strings.TrimRight(text[strings.LastIndex(text, ":")+1:], "}]"), &at) // there may be no sample yet
		return at > paused
	})
	c.StartNode(2)
	c.StartNode(3)
	n.whole()
	n.grow(1, 2, 3)

	for i := 1; i <= 3; i++ {
		c.StopNode(i)
		c.StartNode(i)
		n.whole()
	}

	if _, all := harness.HTTPAPI(t, c, 1, "GET", "events?kind=bridge", ""); strings.Count(all, `"kind"`) != 1 {
		t.Errorf("the shovel has failed once, and never run: %s", all)
	}
	c.Ctl(1, "add_vhost", "missing")
	n.told(3, "shovel 'export' runs again")

	n.morning(startBrowser(t, c.HTTPAddress(3)+"/"))
}

func (n *night) morning(b *browser) {
	b.signIn("guest", "guest")
	b.ready()
	b.open("history")
	b.sees("rabbit3@localhost died. 1 queue moved, 1 went down, 1 came back, no loss is known. It was back after",
		"Shovel 'export' failed", "rabbit1@localhost paused, and served no clients",
		"rabbit1@localhost was stopped.", "rabbit2@localhost was stopped.", "rabbit3@localhost was stopped.")
	b.wait("an incident opens into its events", `[...document.querySelectorAll('.events details')].some((d) =>
		d.textContent.includes('died') && (d.open = true) && d.innerText.includes("Queue 'alone' is down"))`)
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.look("light", 1280)
		b.open("nodes")
		b.open("history")
		b.still()
		b.whole(filepath.Join(dir, "history.webp"), 1280)
	}
	b.open("queues/%2F/orders")
	for at, length := range n.lengths {
		b.wait(fmt.Sprint("the chart has the length ", length), fmt.Sprintf(
			`document.querySelector('warren-chart').given[0].points.some(([t, n]) => t === %d && n === %d)`, at, length))
	}
	b.wait("the time without a majority is a gap, and not zero", `(() => {
		const lengths = document.querySelector('warren-chart').given[0].points.map(([, n]) => n);
		const night = lengths.slice(lengths.indexOf(200), lengths.indexOf(300));
		return night.includes(null) && !night.includes(0);
	})()`)
	b.showsWell("night-morning", orAll("", "history", "queues/%2F/orders", "history?range=86400"))
}
