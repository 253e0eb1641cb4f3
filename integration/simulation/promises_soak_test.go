//go:build soak

package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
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
			b.Kill()
			if d.Wait() {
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

// delay has everything from this node reach another one late.
func (n *Node) delay(to *Node, by time.Duration) {
	n.c.net.set(n.Machine.Name, to.Machine.Name, func(p *Path) { p.Latency = by })
}

// What was confirmed survives a power failure at once after it, and what was delivered has its mark.
func TestStagedPowerFailures(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		for i := range 8 {
			c.fill(n, "q", 1)
			n.takes("0", i > 0)
			n.PowerOff()
			n.PowerOn()
			n.holds("q", i+1)
		}
	})
}

// The master dies while a client on a distant node has acknowledged message 0, holds 1, and waits for the confirms of 2, which the mirror has,
// and of 3, which nobody has. The next master has exactly 2 and 3 ready.
func TestStagedFailoverWithAllUnderWay(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		mirror, master, distant := c.roles()
		must(t, setPolicy(mirror, placed(master, mirror)))
		c.fill(master, "q", 2)
		ch := distant.channel()
		first, _, err := ch.Get("q", false)
		must(t, err)
		distant.takes("1", false)
		master.delay(distant, time.Hour)
		must(t, ch.Publish("", "q", false, false, rabbit.Publishing{Body: []byte("2")}))
		time.Sleep(20 * time.Millisecond)
		distant.delay(master, time.Hour)
		distant.delay(mirror, 100*time.Millisecond)
		must(t, errors.Join(first.Ack(false), ch.Publish("", "q", false, false, rabbit.Publishing{Body: []byte("3")})))
		master.Kill()
		for want := 2; want <= 4; want++ {
			d, ok, err := mirror.channel().Get("q", true)
			must(t, err)
			if ok != (want < 4) || ok && string(d.Body) != fmt.Sprint(want) {
				t.Fatalf("%q comes in place %d", d.Body, want)
			}
			time.Sleep(time.Second / 2)
		}
	})
}

// A master that returns drops what it alone had stored, though the queue has another message at that position by now.
func TestStagedMasterReturnsWithMore(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 1)
		master.delay(mirror, time.Second)
		send(t, master.channel(), 1)
		time.Sleep(20 * time.Millisecond)
		master.Kill()
		c.paths(master.touches, refusing)()
		master.delay(mirror, c.o.Path.Latency)
		ch := leader.channel()
		publish(t, ch, "q", 1, 2)
		master.Start()
		leader.seesInSync(1)
		must(t, mirror.Stop())
		for want := range 2 {
			if d, _, err := ch.Get("q", true); err != nil || string(d.Body) != fmt.Sprint(want) {
				t.Fatalf("%q comes in place %d: %v", d.Body, want, err)
			}
		}
	})
}

// A delivery and a dead letter that are lost with a link between two nodes come over the next one.
func TestStagedLinkIsReset(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, a, b := c.roles()
		fanOut(t, a, b)
		in, err := b.channel().Consume("alone a", "", false, false, false, false, nil)
		must(t, err)
		ch := a.channel()
		_, err = ch.QueueDeclare("q", true, false, false, false, rabbit.Table{"x-message-ttl": 1, "x-dead-letter-exchange": "amq.fanout"})
		must(t, err)
		publish(t, ch, "alone b", 0, 1)
		a.delay(b, time.Second)
		publish(t, ch, "q", 0, 1)
		time.Sleep(200 * time.Millisecond)
		a.delay(b, c.o.Path.Latency)
		c.paths(func(from, to string) bool { return a.touches(from, to) && b.touches(from, to) }, refusing)()
		b.holds("alone b", 2)
		select {
		case <-in:
		case <-time.After(10 * time.Second):
			t.Error("the delivery does not come")
		}
	})
}

// What a master delivered last is marked if its mirror did not hear it, though another node has proof of its end.
func TestStagedMasterIsNotHeard(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 1)
		c.paths(func(from, to string) bool { return master.touches(from, to) && mirror.touches(from, to) }, refusing)
		master.takes("0", false)
		time.Sleep(time.Second)
		master.Kill()
		leader.takes("0", true)
	})
}

// A mirror that cannot store a message leaves the queue, and returns when it can.
func TestStagedCopyFails(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, mirror, _ := c.roles()
		must(t, mirror.Stop())
		mirror.disk.mem.Limit(10 << 20)
		mirror.Start()
		must(t, setPolicy(leader, placed(leader, mirror)))
		c.fill(leader, "q", 0)
		leader.seesInSync(1)
		if !send(t, leader.channel(), 8<<20)() {
			t.Fatal("the message is not confirmed")
		}
		leader.seesInSync(0)
		mirror.disk.mem.Limit(c.o.DiskSize)
		leader.seesInSync(1)
	})
}

// An exclusive queue ends with its owner's node, though it is durable.
func TestStagedExclusiveQueueEndsWithItsNode(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, owner, _ := c.roles()
		_, err := owner.channel().QueueDeclare("q", true, false, true, false, nil)
		must(t, err)
		owner.Kill()
		c.Eventually(10*time.Second, "its owner can declare it through another node", func() bool {
			_, err := leader.channel().QueueDeclare("q", true, false, true, false, nil)
			return err == nil
		})
	})
}

// After a move, the oldest mirror is the last one of the ring. It becomes master only when it has what the others had of the old one.
func TestStagedHeirIsLastInTheRing(t *testing.T) {
	stageOn(t, 4, func(t *testing.T, c *Cluster) {
		heir, master, second := c.roles()
		third := c.Nodes[(slices.Index(c.Nodes, second)+1)%len(c.Nodes)]
		c.fill(heir, "q", 2)
		for ring, i := []*Node{heir, master, second, third}, 1; i < len(ring); i++ {
			must(t, setPolicy(heir, placed(ring[:i+1]...)))
			heir.seesInSync(i)
		}
		insist(heir, admin.TransferQueue, admin.QueueOnNode{VHost: "/", Name: "q", Node: master.Name()})
		second.delay(third, time.Second/2)
		first, _, err := master.channel().Get("q", false)
		must(t, err)
		must(t, first.Ack(false))
		time.Sleep(50 * time.Millisecond)
		master.Kill()
		if next, _, err := heir.channel().Get("q", false); err != nil || string(next.Body) != "1" {
			t.Fatalf("the new master delivers %q, error %v; want the message after the acknowledged one", next.Body, err)
		}
	})
}

// A node follows the metadata while its slow disk sets aside a queue that was deleted in its absence. If it does not, this test hangs.
func TestStagedQueueWasDeletedInAbsence(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, absent, _ := c.roles()
		c.fill(absent, "q", 1)
		must(t, absent.Stop())
		_, err := leader.channel().QueueDelete("q", false, false, false)
		must(t, err)
		absent.disk.setSpeed(Speed{Sync: 20 * time.Millisecond})
		absent.Start()
		for began := time.Now(); !strings.Contains(c.log.text(), "deleted queue set aside"); {
			must(t, setPolicy(leader, mirrored))
			if time.Since(began) > 20*time.Second {
				t.Fatal("the queue is not set aside")
			}
		}
	}, keepNothing)
}

// Messages that nobody takes do not stay in memory, transient ones neither, and their disk space is free again when they are gone.
func TestStagedBacklogWithinLimits(t *testing.T) {
	const limit, size = 80 << 20, 128 << 10
	for _, purge := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := New(t, Options{
				Nodes: 2, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond}, DiskSize: 4 * limit,
				Configure: func(c *config.Config) { c.MemoryLimit = config.Limit{Absolute: limit} },
			})
			for _, n := range c.Nodes {
				n.Start()
			}
			n, _, _ := c.roles()
			must(t, setPolicy(n, mirrored))
			c.fill(n, "q", 0)
			ch, most := n.channel(), Use{Heap: limit, Disk: 3 * limit, Goroutines: atRest.Goroutines}
			for range limit / size {
				must(t, ch.Publish("", "q", false, false, rabbit.Publishing{Body: make([]byte, size)}))
				if !send(t, ch, size)() {
					t.Fatal("the message is not confirmed")
				}
			}
			if purge {
				_, err := ch.QueuePurge("q", false)
				must(t, err)
				time.Sleep(time.Minute)
				most.Heap, most.Disk = atRest.Heap, limit/2 // the files of a larger disk are larger
			}
			c.usesAtMost(most)
		})
	}
}

// Masters announce themselves to every node, but a node that is behind with the metadata keeps only 65,536 of these announcements. It
// finds the other masters by itself.
func TestStagedMoreMastersThanAreRemembered(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, behind, _ := c.roles()
		must(t, setPolicy(leader, placed(leader)))
		queues := make([]string, 1<<16)
		for i := range queues {
			queues[i] = fmt.Sprintf(`{"vhost":"/","name":"%05d","durable":false,"auto_delete":false,"arguments":{}}`, i)
		}
		packed, err := admin.PackDefinitions([]byte(`{"queues":[` + strings.Join(queues, ",") + "]}"))
		must(t, err)
		time.AfterFunc(3*time.Second, behind.disk.hang())
		must(t, leader.Ask(func(ctx context.Context, n admin.Node) error {
			report, err := admin.ApplyDefinitions.Ask(ctx, n, admin.DefinitionsFile{Packed: packed})
			if err == nil && report.Created != len(queues) {
				return fmt.Errorf("%d queues were imported", report.Created)
			}
			return err
		}))
		c.fill(leader, "q", 0)
		if !send(t, behind.channel(), 1)() {
			t.Error("the message is not confirmed")
		}
	})
}
