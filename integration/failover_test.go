package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

func masterOf(t *testing.T, c *cluster.Cluster, i int, queue string) int {
	t.Helper()
	var master string
	cluster.Eventually(t, harness.Hang, "a master of "+queue+" is listed", func() bool {
		cols := harness.QueueColumns(c, i, queue, "pid")
		if cols == nil || len(harness.NodesOf(cols[0])) != 1 {
			return false
		}
		master = harness.NodesOf(cols[0])[0]
		return true
	})
	return c.Index(master)
}

// raftLeader is the node that cluster_status names as the metadata leader.
func raftLeader(t *testing.T, c *cluster.Cluster, through int) int {
	t.Helper()
	leader := ""
	cluster.Eventually(t, harness.Hang, "a metadata leader is named", func() bool {
		var status struct {
			Leader string `json:"metadata_leader"`
		}
		r := c.Tool("rabbitmqctl", through, "cluster_status", "--formatter", "json")
		if err := json.Unmarshal([]byte(r.Stdout), &status); err != nil {
			return false
		}
		leader = status.Leader
		return leader != ""
	})
	return c.Index(leader)
}

// others are the numbers of all nodes but one.
func others(c *cluster.Cluster, but int) []int {
	var rest []int
	for i := 1; i <= c.Nodes; i++ {
		if i != but {
			rest = append(rest, i)
		}
	}
	return rest
}

func startLoad(c *cluster.Cluster, queue string, total int) *harness.Load {
	return startLoadOnFirst(c, c.Nodes, queue, total)
}

// startLoadOnFirst publishes through the first nodes only.
func startLoadOnFirst(c *cluster.Cluster, nodes int, queue string, total int) *harness.Load {
	l := &harness.Load{Each: total / nodes}
	for i := 1; i <= nodes; i++ {
		p := harness.NewPublisher(fmt.Sprintf("p%d", i))
		l.Publishers = append(l.Publishers, p)
		l.Done.Go(func() { p.Run(c.URI(i), queue, l.Each) })
	}
	return l
}

const failoverMessages = 20_000

// failover publishes through every node while victim is killed, and checks that nothing confirmed is lost, nothing
// is doubled, and that the victim comes back as a mirror.
func failover(t *testing.T, c *cluster.Cluster, queue string, victim, mirrorsAfterReturn int) {
	t.Helper()
	l := startLoad(c, queue, failoverMessages)
	l.Reach(t, failoverMessages/c.Nodes/3)
	c.Kill(victim)
	survivor := others(c, victim)[0]
	if r := harness.InProcess(t, c, c.Name(survivor), "rabbitmqctl list_queues name messages", ""); r.Code != 0 ||
		strings.Contains(r.Stdout+r.Stderr, "unresponsive") || !strings.Contains(r.Stdout, queue) {
		t.Errorf("list_queues while node %d has just died: exit %d\n%s%s", victim, r.Code, r.Stdout, r.Stderr)
	}
	l.UnderWay(t, victim)
	confirmed := l.Finish(t, failoverMessages, victim)
	harness.NoRepeats(t, harness.Drain(t, c.URI(survivor), queue, confirmed, harness.Hang))
	c.StartNode(victim)
	for i := 1; i <= c.Nodes; i++ {
		harness.MirrorsListed(t, c, i, queue, mirrorsAfterReturn)
	}
}

func TestMasterIsKilled(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	leader := raftLeader(t, c, 1)
	master := others(c, leader)[0]
	harness.DeclareQueue(t, c, master, "orders")
	mirrorsAgree(t, c, "orders")
	failover(t, c, "orders", master, 2)
	if now := masterOf(t, c, master, "orders"); now == master {
		t.Errorf("the killed node %d is master again without having been promoted", master)
	}
	mirrorsAgree(t, c, "orders")
}

// queueWithout declares queues until the placement leaves one of them without a copy on node i, and names that one.
func queueWithout(t *testing.T, c *cluster.Cluster, i int) string {
	t.Helper()
	for n := 1; n <= 10; n++ {
		name := fmt.Sprintf("orders%d", n)
		harness.DeclareQueue(t, c, others(c, i)[0], name)
		harness.MirrorsListed(t, c, 1, name, 1)
		if cols := harness.QueueColumns(c, 1, name, "slave_pids"); !strings.Contains(cols[0], c.Name(i)) {
			return name
		}
	}
	t.Fatalf("of ten queues with two copies each has one on %s", c.Name(i))
	return ""
}

// mirrorsAgree checks that each node lists the same mirrors of queue in the same order.
func mirrorsAgree(t *testing.T, c *cluster.Cluster, queue string) {
	t.Helper()
	var first []string
	cluster.Eventually(t, harness.Hang, "every node lists the same mirrors of "+queue, func() bool {
		first = harness.QueueColumns(c, 1, queue, "slave_pids", "synchronised_slave_pids")
		for i := 2; i <= c.Nodes; i++ {
			if got := harness.QueueColumns(c, i, queue, "slave_pids", "synchronised_slave_pids"); got == nil || strings.Join(got, "|") != strings.Join(first, "|") {
				return false
			}
		}
		return len(first) == 2
	})
}

// prepareGet opens a channel and returns a function that gets one message of a queue through it, "" if none comes.
func prepareGet(t *testing.T, uri, queue string) func() string {
	t.Helper()
	conn, err := amqp.Dial(uri)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	return func() string {
		m, ok, err := ch.Get(queue, true)
		if err != nil || !ok {
			return ""
		}
		return string(m.Body)
	}
}
