package harness

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
)

var MirrorAll = []string{"set_policy", "ha-all", "^", `{"ha-mode":"all"}`, "--apply-to", "all"}

// DeclareQueue declares a durable queue through node i, where its master is then placed.
func DeclareQueue(t *testing.T, c *cluster.Cluster, i int, name string) {
	t.Helper()
	conn, err := amqp.Dial(c.URI(i))
	if err != nil {
		t.Fatalf("dial %s: %v", c.Name(i), err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatalf("open a channel on %s: %v", c.Name(i), err)
	}
	if _, err := ch.QueueDeclare(name, true, false, false, false, nil); err != nil {
		t.Fatalf("declare %s on %s: %v", name, c.Name(i), err)
	}
}

var pidNode = regexp.MustCompile(`<([^<>]+@[^.<>]+)\.\d+\.\d+\.\d+>`)

// NodesOf names, in order, the nodes of the process identifiers in a column of list_queues.
func NodesOf(column string) []string {
	var nodes []string
	for _, m := range pidNode.FindAllStringSubmatch(column, -1) {
		nodes = append(nodes, m[1])
	}
	return nodes
}

// QueueColumns lists columns of one queue through node i; nil if it is not listed.
func QueueColumns(c *cluster.Cluster, i int, queue string, columns ...string) []string {
	r := c.Tool("rabbitmqctl", i, append([]string{"-q", "list_queues", "name"}, columns...)...)
	for _, line := range strings.Split(r.Stdout, "\n") {
		if fields := strings.Split(line, "\t"); fields[0] == queue && len(fields) == len(columns)+1 {
			return fields[1:]
		}
	}
	return nil
}

// MirrorsListed waits until node i lists want mirrors of queue.
func MirrorsListed(t *testing.T, c *cluster.Cluster, i int, queue string, want int) {
	t.Helper()
	cluster.Eventually(t, Hang, fmt.Sprintf("%s lists %d mirrors of %s", c.Name(i), want, queue), func() bool {
		cols := QueueColumns(c, i, queue, "slave_pids")
		return cols != nil && len(NodesOf(cols[0])) == want
	})
}

// Load is one publisher on each node.
type Load struct {
	Publishers []*Publisher // by node, from 0
	Each       int          // messages that each publishes
	Done       sync.WaitGroup
}

// Reach waits until every publisher has had count confirms, or has ended.
func (l *Load) Reach(t *testing.T, count int) {
	t.Helper()
	for _, p := range l.Publishers {
		p.Wait(t, Hang, fmt.Sprintf("%d confirms", count), func(p *Publisher) bool { return len(p.Confirmed) >= count })
	}
}

// UnderWay fails the test if a surviving publisher has finished already, because then the test shows nothing.
func (l *Load) UnderWay(t *testing.T, gone int) {
	t.Helper()
	for i, p := range l.Publishers {
		p.Mu.Lock()
		if i+1 != gone && len(p.Confirmed) >= l.Each {
			t.Errorf("publisher on node %d had all its confirms before the failure", i+1)
		}
		p.Mu.Unlock()
	}
}

// Finish waits for the publishers; those on surviving nodes must have had every confirm.
func (l *Load) Finish(t *testing.T, total int, gone ...int) map[string]map[int]bool {
	t.Helper()
	l.Done.Wait()
	confirmed := map[string]map[int]bool{}
	for i, p := range l.Publishers {
		confirmed[p.Name] = p.Confirmed
		lost := false
		for _, g := range gone {
			lost = lost || g == i+1
		}
		if lost {
			continue
		}
		if p.Err != nil {
			t.Errorf("publisher on surviving node %d: %v", i+1, p.Err)
		}
		if len(p.Confirmed) != total/len(l.Publishers) || p.nacked > 0 {
			t.Errorf("publisher on surviving node %d: %d of %d confirmed, %d nacked", i+1, len(p.Confirmed), total/len(l.Publishers), p.nacked)
		}
		t.Logf("publisher on node %d: longest time between two confirms %v", i+1, p.Longest)
	}
	return confirmed
}

// NoRepeats fails if a message was delivered twice to the one consumer, which acknowledged each.
func NoRepeats(t *testing.T, got map[string]*receipt) {
	t.Helper()
	for name, r := range got {
		for n, times := range r.seen {
			if times != 1 {
				t.Errorf("%s:%d was delivered %d times", name, n, times)
			}
		}
	}
}

func DeclareWith(t *testing.T, ch *amqp.Channel, name string, args amqp.Table) {
	t.Helper()
	if _, err := ch.QueueDeclare(name, true, false, false, false, args); err != nil {
		t.Fatalf("declare %s: %v", name, err)
	}
}

// UnderWayOf fails the test if the publisher on a node was done already.
func (l *Load) UnderWayOf(t *testing.T, node int) {
	t.Helper()
	p := l.Publishers[node-1]
	p.Mu.Lock()
	defer p.Mu.Unlock()
	if len(p.Confirmed) >= l.Each {
		t.Errorf("publisher on node %d had all its confirms before", node)
	}
}

const ManyQueues = 10_000

// DeclareManyQueues declares the durable queues q00000, q00001, … through all nodes in turn.
func DeclareManyQueues(t testing.TB, c *cluster.Cluster) {
	t.Helper()
	channels := 8 * c.Nodes
	done := make(chan error, channels)
	for w := range channels {
		conn, ch := DialChannel(t, c, w%c.Nodes+1)
		defer conn.Close()
		go func() {
			var err error
			for i := w; i < ManyQueues && err == nil; i += channels {
				_, err = ch.QueueDeclare(fmt.Sprintf("q%05d", i), true, false, false, false, nil)
			}
			done <- err
		}()
	}
	for range channels {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}

func AwaitCopiesAt(t *testing.T, c *cluster.Cluster, i int, queue, what string, cond func(Copies) bool) {
	t.Helper()
	cluster.Eventually(t, Hang, queue+": "+what, func() bool { k := CopiesOf(c, i, queue); return k.Master > 0 && cond(k) })
}

// Copies returns the numbers of the nodes of a queue's master and of its mirrors, the synchronised ones apart.
type Copies struct {
	Master  int
	Mirrors []int // sorted
	Synced  int
}

func CopiesOf(c *cluster.Cluster, through int, queue string) (k Copies) {
	cols := QueueColumns(c, through, queue, "pid", "slave_pids", "synchronised_slave_pids")
	if cols == nil {
		return k
	}
	for _, n := range NodesOf(cols[0]) {
		k.Master = c.Index(n)
	}
	for _, n := range NodesOf(cols[1]) {
		k.Mirrors = append(k.Mirrors, c.Index(n))
	}
	slices.Sort(k.Mirrors)
	k.Synced = len(NodesOf(cols[2]))
	return k
}

func InSync(mirrors int) func(Copies) bool {
	return func(k Copies) bool { return len(k.Mirrors) == mirrors && k.Synced == mirrors }
}

// MirroredAndNot makes a queue on node 1 that is mirrored and one on node 2 that is not, each with so many messages; it returns
// what was confirmed of each queue.
func MirroredAndNot(t *testing.T, c *cluster.Cluster, messages int) map[string]map[string]map[int]bool {
	t.Helper()
	c.Ctl(1, "set_policy", "ha-all", "^ha", `{"ha-mode":"all"}`)
	confirmed := map[string]map[string]map[int]bool{}
	for i, queue := range []string{"ha.orders", "plain.orders"} {
		DeclareQueue(t, c, i+1, queue)
		p := NewPublisher("p1")
		p.Run(c.URI(3), queue, messages)
		if p.Err != nil {
			t.Fatal(p.Err)
		}
		confirmed[queue] = map[string]map[int]bool{"p1": p.Confirmed}
	}
	return confirmed
}
