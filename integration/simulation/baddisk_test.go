package simulation

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sys/unix"

	"warren/ctl/admin"
)

// serves is how long a disk that hangs or fails may hold up anybody.
const serves = 10 * time.Second

// mirroredCluster starts three nodes and declares a mirrored queue "q1" to "q3" through each.
func mirroredCluster(t *testing.T) *Cluster {
	t.Helper()
	c := New(t, Options{Nodes: 3, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond}})
	for _, n := range c.Nodes {
		n.Start()
	}
	c.Eventually(10*time.Second, "the policy is set", func() bool { return setPolicy(c.Nodes[0], mirrored) == nil })
	for i := range c.Nodes {
		queue := fmt.Sprint("q", i+1)
		c.Eventually(10*time.Second, queue+" takes messages", func() bool { return c.publishThrough(i, queue) == nil })
	}
	c.synchronised()
	return c
}

// publishThrough declares a queue on a connection to a node and publishes a message to it.
func (c *Cluster) publishThrough(node int, queue string) error {
	conn, err := c.Nodes[node].Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		return err
	}
	d, err := ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte("x")})
	if err != nil {
		return err
	}
	if !d.Wait() {
		return fmt.Errorf("not confirmed by %s", queue)
	}
	return nil
}

// synchronised waits until every queue has all its mirrors.
func (c *Cluster) synchronised() {
	c.t.Helper()
	c.Eventually(time.Minute, "all mirrors are synchronised", func() bool {
		whole := false
		_ = c.Nodes[0].Ask(func(ctx context.Context, n admin.Node) error {
			queues, err := admin.ListQueues.All(ctx, n, admin.QueueQuery{VHost: "/", Figures: true})
			whole = err == nil
			for _, q := range queues {
				whole = whole && q.State == "running" && len(q.InSync) == len(c.Nodes)-1
			}
			return err
		})
		return whole
	})
}

func badDisk(t *testing.T, kind string, node int, apart bool) {
	c := mirroredCluster(t)
	disk := c.Nodes[node].disk
	disk.raftLive = apart
	began := time.Now()
	var mend func()
	if kind == "hangs" {
		mend = disk.hang()
	} else {
		mend = disk.fail(unix.EIO)
	}
	var took []time.Duration
	for _, queue := range []string{"q1", "q2", "q3", "new"} {
		if err := c.publishThrough((node+1)%3, queue); err != nil {
			t.Errorf("%s: %v", queue, err)
		}
		took = append(took, time.Since(began))
	}
	t.Logf("queues serve after %s", took)
	if took[3] > serves {
		t.Errorf("queues do not serve within %s", serves)
	}
	time.Sleep(2 * time.Minute)
	if d, err := c.Nodes[node].diagnose(); err != nil || len(d.Findings) == 0 || !strings.Contains(d.Findings[0].Cause, "its disk") {
		t.Errorf("the doctor does not name the disk: %+v, %v", d, err)
	}
	mend()
	c.synchronised()
	for _, n := range c.Nodes {
		if isDone(n.run.done) {
			t.Errorf("%s has ended: %v", n.Name(), n.run.err)
		}
		must(t, n.Stop())
	}
}

// The node is told to stop before its failing write of the metadata has taken long enough to count as hanging.
func TestStagedStopJustAfterTheDiskHasFailed(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, n, _ := c.roles()
		must(t, setPolicy(leader, mirrored))
		c.fill(n, "q", 1)
		mend := n.disk.fail(unix.EIO)
		send(t, n.channel(), 1)
		c.logs("storage failed")
		mend()
		c.logs("copies of queues are closed until its disk works again")
		defer n.disk.fail(unix.EIO)()
		defer leader.changeMetadata()()
		began := time.Now()
		_ = n.Stop()
		if time.Since(began) > 30*time.Second {
			t.Errorf("the stop took %v", time.Since(began))
		}
	})
}

// changeMetadata returns when a change has reached all nodes. The answer to it waits for those that cannot write, and so does wait.
func (n *Node) changeMetadata() (wait func()) {
	var asking sync.WaitGroup
	asking.Go(func() { _ = order(n, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-queues":99}`}) })
	time.Sleep(50 * time.Millisecond)
	return asking.Wait
}
