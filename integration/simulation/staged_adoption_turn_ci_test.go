//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
)

// The hash exchange spreads the long queue's messages over both queues at the destination.
func TestStagedAccountCountsQueuesBehindAHashExchangeTogether(t *testing.T) {
	for limit, want := range map[int]string{10: "that it had confirmed", 100_000: ""} {
		t.Run(fmt.Sprint("limit ", limit), func(t *testing.T) {
			afterSwitch(t, func(t *testing.T, c *Cluster, _ *Node, ch *rabbit.Channel) {
				n := c.Nodes[0]
				must(t, ch.ExchangeDeclare("h", "x-consistent-hash", true, false, false, false, nil))
				shard := func(name string, arguments rabbit.Table) {
					_, err := ch.QueueDeclare(name, true, false, false, false, arguments)
					must(t, err)
					must(t, ch.QueueBind(name, "1", "h", false, nil))
				}
				shard("long", nil)
				for i := range 100 {
					sendTransient(t, ch, "h", fmt.Sprint(i), nil)
				}
				shard("late", rabbit.Table{"x-max-length": limit})
				must(t, n.askToMove(admin.AdoptionChange{Back: true, Accept: []string{"limits"}}))
				problems := ""
				for _, q := range n.completeAccount().Queues {
					problems += q.Problem
				}
				if want != "" {
					says(t, []string{problems}, want)
					says(t, []string{problems}, "max-length 10")
				} else if problems != "" {
					t.Errorf("nothing is lost, but the account says: %s", problems)
				}
			})
		})
	}
}

func TestStagedBacklogIsNotHashedIntoALimitedNewcomer(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		n := c.Nodes[0]
		must(t, ch.ExchangeDeclare("h", "x-consistent-hash", true, false, false, false, nil))
		declareQueue(t, ch, "long", nil)
		must(t, ch.QueueBind("long", "1", "h", false, nil))
		for i := range 5000 {
			must(t, ch.Publish("h", fmt.Sprint(i), false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent}))
		}
		sendTransient(t, ch, "h", "last", nil) // their confirms follow the others; they end with the node
		old.disk.setSpeed(Speed{Sync: 300 * time.Millisecond})
		must(t, n.askToMove(admin.AdoptionChange{Back: true}))
		c.Eventually(recovery, "some messages have moved", func() bool { return n.account().Moved > 100 })
		ch = n.channel()
		declareQueue(t, ch, "late", rabbit.Table{"x-max-length": 10})
		must(t, ch.QueueBind("late", "1", "h", false, nil))
		must(t, n.Stop())
		n.Start()
		must(t, n.Connect().Close())
		says(t, n.completeAccount().Notes, "have stayed in their queues")
		if q, err := old.channel().QueueDeclarePassive("long", true, false, false, false, nil); err != nil || q.Messages < 5000 {
			t.Errorf("%d messages have arrived: %v", q.Messages, err)
		}
	})
}

func TestStagedLossOfAMoveOutlastsTheWorkersNode(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		old.c.fill(old, "q", 3000)
		c.adopt()
		n.disk.setSpeed(Speed{Sync: 300 * time.Millisecond})
		must(t, n.askToMove(admin.AdoptionChange{}))
		c.Eventually(recovery, "some messages have moved", func() bool { return n.account().Moved > 0 })
		n.purgeCopied()
		c.awaitHome()
		n.Kill()
		n.disk.setSpeed(c.o.Disk) // on the slow disk, elections time out
		n.Start()
		must(t, n.Connect().Close())
		report := n.completeAccount()
		says(t, []string{fmt.Sprint(report.Queues)}, "that it had confirmed")
		says(t, []string{fmt.Sprint(report.Risks)}, "limits")

		must(t, n.askToMove(admin.AdoptionChange{Back: true}))
		c.awaitHome()
		if risks := n.completeAccount().Risks; len(risks) > 0 {
			t.Errorf("the next move repeats a loss that was reported: %v", risks)
		}
	})
}

func TestStagedWayBackReportsWhatTheSwitchHasLost(t *testing.T) {
	for name, force := range map[string]bool{"completed first": false, "dropped": true} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 1, func(t *testing.T, c *Cluster) {
				n, old := c.Nodes[0], c.addFar(1).Nodes[0]
				old.c.fill(old, "q", 5000)
				c.adopt()
				n.disk.setSpeed(Speed{Sync: 300 * time.Millisecond})
				must(t, n.askToMove(admin.AdoptionChange{}))
				c.Eventually(recovery, "some messages have moved", func() bool { return n.account().Moved > 0 })
				n.purgeCopied()
				must(t, n.askToMove(admin.AdoptionChange{Back: true, Force: force}))
				says(t, []string{fmt.Sprint(n.completeAccount().Queues)}, "that it had confirmed")

				must(t, n.askToMove(admin.AdoptionChange{}))
				c.Eventually(recovery, "the next move has begun", func() bool { return !n.account().Complete })
				if queues := n.completeAccount().Queues; len(queues) != 1 || queues[0].Problem != "" {
					t.Errorf("the next move repeats a loss that was reported: %v", queues)
				}
			})
		})
	}
}
