//go:build soak

package integration

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// promoteWithoutBacklog mirrors the queue "orders" of node 1 with the plain policy, and kills that node before any mirror is synchronised.
func promoteWithoutBacklog(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	c.Ctl(1, "set_policy", "ha", "^orders$", `{"ha-mode":"all"}`)
	awaitCopies(t, c, "orders", "both mirrors", func(k harness.Copies) bool { return len(k.Mirrors) == 2 })
	time.Sleep(time.Second) // for their baselines
	c.Kill(1)
	cluster.Eventually(t, harness.Hang, "a mirror is master", func() bool { return harness.CopiesOf(c, 2, "orders").Master > 1 })
}

// readsInOrder consumes the messages of PublishBodies from first to last, with that step between their numbers.
func readsInOrder(t *testing.T, c *cluster.Cluster, first, last, step int) {
	t.Helper()
	ch := harness.ChannelOf(t, harness.Dial(t, c.URI(2)))
	deliveries, err := ch.Consume("orders", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for want := first; want <= last; want += step {
		select {
		case d := <-deliveries:
			if got, _ := strconv.Atoi(string(bytes.TrimRight(d.Body, "\x00"))); got != want || !d.Redelivered {
				t.Fatalf("message %d has come instead of %d; redelivered: %t", got, want, d.Redelivered)
			}
		case <-time.After(harness.Hang):
			t.Fatalf("message %d does not come", want)
		}
	}
}

// A backlog of 2 GB returns after a promotion, while the queue confirms and no node reaches its watermark. MESSAGES sets another number of
// messages.
func TestLargeBacklogReturnsAfterAPromotion(t *testing.T) {
	const size, watermark = 1024, 256 << 20
	n := int(harness.Number(t, "MESSAGES", 2<<20))
	cluster.MeasuresMemory(t)
	c := cluster.StartConfigured(t, 3, fmt.Sprintf("vm_memory_high_watermark.absolute = %d\n", watermark))
	harness.DeclareQueue(t, c, 1, "orders")
	harness.PublishBodies(t, c, 1, "orders", 1, n, size)
	promoteWithoutBacklog(t, c)

	conn := harness.Dial(t, c.URI(2))
	blocked, ch := conn.NotifyBlocked(make(chan amqp.Blocking, 100)), harness.ChannelOf(t, conn)
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	c.Spawn(1)
	began, longest, most := time.Now(), time.Duration(0), 0
	var returned time.Duration
	for confirms := 0; ; confirms++ {
		sent := time.Now()
		d, err := ch.PublishWithDeferredConfirm("", "orders", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
		if err != nil {
			t.Fatal(err)
		}
		harness.AwaitConfirm(t, d)
		longest = max(longest, time.Since(sent))
		most = max(most, c.ResidentMemory(2), c.ResidentMemory(3))
		time.Sleep(10 * time.Millisecond)
		if confirms%20 > 0 {
			continue
		}
		columns := harness.QueueColumns(c, 2, "orders", "messages_lost", "synchronised_copies")
		if returned == 0 && len(columns) == 2 && columns[0] == "0" {
			returned = time.Since(began)
		}
		if strings.Join(columns, " ") == "0 3" {
			break
		}
		if time.Since(began) > 20*time.Minute {
			t.Fatalf("messages_lost and synchronised_copies are %v", columns)
		}
	}
	most = max(most, c.ResidentMemory(1))
	t.Logf("%d messages are back %v after the start of their node, and on all copies after %v; longest wait for a confirm %v; most memory %d MiB",
		n, returned.Round(time.Second), time.Since(began).Round(time.Second), longest.Round(time.Millisecond), most>>20)
	if most >= watermark || len(blocked) > 0 {
		t.Errorf("a node has used %d MiB, and the publisher was blocked or unblocked %d times", most>>20, len(blocked))
	}
	readsInOrder(t, c, 1, n, 1)
}

// Every other message was consumed, so the backlog has more gaps than a Position names.
func TestBacklogWithManyGapsReturnsAfterAPromotion(t *testing.T) {
	const n = 150_000
	c := cluster.Start(t, 3)
	harness.DeclareQueue(t, c, 1, "orders")
	harness.PublishBodies(t, c, 1, "orders", 1, n, 10)
	conn, ch := harness.DialChannel(t, c, 1)
	deliveries, err := ch.Consume("orders", "", false, false, false, false, nil)
	for i := 1; i <= n && err == nil; i++ {
		if d := <-deliveries; i%2 == 0 {
			err = d.Ack(false)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	promoteWithoutBacklog(t, c)
	began := time.Now()
	c.StartNode(1)
	cluster.Eventually(t, 5*time.Minute, "all copies have the backlog", func() bool {
		return strings.Join(harness.QueueColumns(c, 2, "orders", "messages", "synchronised_copies"), " ") == fmt.Sprint(n/2, " 3")
	})
	t.Logf("the backlog is on all copies after %v", time.Since(began).Round(time.Second))
	readsInOrder(t, c, 1, n, 2)
}

// Only a queue whose publishers wait asks for a stand-in.
func TestRestartMovesNoCopyOfIdleQueues(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "two", "^", `{"ha-mode":"exactly","ha-params":2}`)
	harness.DeclareManyQueues(t, c)
	places := func() (nodes map[string]int, synchronised int) { // the nodes of each queue, one bit for each
		nodes = map[string]int{}
		listing := c.Tool("rabbitmqctl", 1, "-q", "list_queues", "--no-table-headers", "name", "pid", "slave_pids", "synchronised_copies")
		for line := range strings.Lines(listing.Stdout) {
			columns := strings.Split(strings.TrimSpace(line), "\t")
			for _, node := range harness.NodesOf(strings.Join(columns[1:], ",")) {
				nodes[columns[0]] |= 1 << c.Index(node)
			}
			if columns[len(columns)-1] == "2" {
				synchronised++
			}
		}
		return nodes, synchronised
	}
	settled := func() (nodes map[string]int) {
		cluster.Eventually(t, 5*time.Minute, "all queues have two copies", func() bool {
			var synchronised int
			nodes, synchronised = places()
			return synchronised == harness.ManyQueues
		})
		return nodes
	}
	before := settled()
	for name, end := range map[string]func(int){"stop": c.StopNode, "kill": c.Kill} {
		end(2)
		time.Sleep(10 * time.Second)
		c.StartNode(2)
		moved := 0
		for queue, nodes := range settled() {
			if nodes != before[queue] {
				moved++
			}
		}
		if moved > 0 {
			t.Errorf("a %s has moved a copy of %d of %d queues", name, moved, len(before))
		}
	}
}
