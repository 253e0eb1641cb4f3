package simulation

import (
	"errors"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/info"
)

// These tests stage what random histories meet too rarely.

// fanOut makes a queue on each of two nodes, "alone a" and "alone b", to which amq.fanout leads.
func fanOut(t *testing.T, a, b *Node) {
	a.c.fill(a, "alone a", 0)
	a.c.fill(b, "alone b", 0)
	ch := a.channel()
	must(t, errors.Join(ch.QueueBind("alone a", "", "amq.fanout", false, nil), ch.QueueBind("alone b", "", "amq.fanout", false, nil)))
}

// holds waits until a queue has so many messages ready.
func (n *Node) holds(queue string, messages int) {
	n.c.t.Helper()
	n.c.Eventually(20*time.Second, queue+" has its messages", func() bool {
		q, err := n.channel().QueueDeclarePassive(queue, true, false, false, false, nil)
		return err == nil && q.Messages == messages
	})
}

// A publish to two queues is not confirmed if one of them goes down before it has the message on disk, whichever answers first.
func TestStagedPublishToTwo(t *testing.T) {
	for _, sync := range []time.Duration{time.Millisecond, time.Second} {
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			leader, a, b := c.roles()
			fanOut(t, a, b)
			b.disk.hang()
			a.disk.setSpeed(Speed{Sync: sync})
			d, err := leader.channel().PublishWithDeferredConfirm("amq.fanout", "", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent})
			must(t, err)
			time.Sleep(50 * time.Millisecond)
			if b.Kill(); d.Wait() {
				t.Error("the message is confirmed")
			}
		})
	}
}

// A dead letter reaches both of its targets, though one is down at first.
func TestStagedLetterToTwo(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, a, b := c.roles()
		fanOut(t, a, b)
		ch := leader.channel()
		_, err := ch.QueueDeclare("q", true, false, false, false, rabbit.Table{"x-message-ttl": 1, "x-dead-letter-exchange": "amq.fanout"})
		must(t, err)
		must(t, b.Stop())
		publish(t, ch, "q", 0, 1)
		a.holds("alone a", 1)
		time.Sleep(time.Second)
		b.Start()
		a.holds("alone b", 1)
	})
}

// A confirm waits for the disk of every copy.
func TestStagedConfirmWaitsForDisks(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		must(t, setPolicy(c.Nodes[0], mirrored))
		c.fill(c.Nodes[0], "q", 1)
		ch := c.Nodes[0].channel()
		for _, n := range c.Nodes {
			const slow = 200 * time.Millisecond
			n.disk.setSpeed(Speed{Sync: slow})
			if began := time.Now(); !send(t, ch, 1)() || time.Since(began) < slow {
				t.Errorf("the answer came after %s, the disk of %s needs %s", time.Since(began), n.Name(), slow)
			}
			n.disk.setSpeed(c.o.Disk)
		}
	})
}

// Under when-synced, a queue whose only mirror lacks messages waits for its master.
func TestStagedUnsynchronisedMirror(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, _ := c.roles()
		c.fill(master, "q", 3)
		must(t, setPolicy(leader, `{"ha-mode":"all","ha-promote-on-failure":"when-synced"}`))
		time.Sleep(time.Second)
		master.Kill()
		leader.sees("q", "is down", func(q info.Queue) bool { return q.State == "down" })
		master.Start()
		leader.holds("q", 3)
	})
}
