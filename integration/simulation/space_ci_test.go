//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
)

// storeSharedBacklogs fills the queues q and "other" side by side, so that "other" has a sixth of every file. It returns what q holds.
func (n *Node) storeSharedBacklogs() (bodies []string) {
	n.c.fill(n, "q", 0)
	n.c.fill(n, "other", 0)
	ch := n.channel()
	for i := range 100 {
		bodies = append(bodies, fmt.Sprint(i, strings.Repeat(" ", 100_000)))
		for queue, body := range map[string]string{"q": bodies[i], "other": bodies[i][:20_000]} {
			confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte(body)})
			if err != nil || !confirm.Wait() {
				n.c.t.Fatalf("a message to %s is not confirmed: %v", queue, err)
			}
		}
	}
	time.Sleep(time.Minute)
	return bodies
}

func (n *Node) ownStatus() admin.NodeStatus {
	status, err := answer(n, time.Minute, admin.Status, admin.None{})
	must(n.c.t, err)
	return status
}

// limitAboveFree sets the node's disk_free_limit so many bytes above what is free.
func (n *Node) limitAboveFree(bytes int64) {
	free := n.ownStatus().DiskFree
	insist(n, admin.SetDiskFreeLimit, admin.Threshold{Absolute: uint64(int64(free) + bytes)})
}

func (n *Node) hasAlarm() bool { return len(n.ownStatus().AlarmResources) > 0 }

func TestStagedPurgeOfASharedBacklogEndsTheAlarm(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		bodies := n.storeSharedBacklogs()
		n.limitAboveFree(1_500_000)
		time.Sleep(time.Minute)
		if !n.hasAlarm() {
			t.Fatal("there is no alarm")
		}
		n.disk.setSpeed(Speed{Sync: 200 * time.Millisecond})
		n.purge("other")
		diagnosis, err := n.diagnose()
		must(t, err)
		matches(t, "the doctor", fmt.Sprint(diagnosis.Findings), `MiB of removed messages are still to come back.*Wait, because`)
		c.Eventually(time.Minute, "the alarm has ended", func() bool { return !n.hasAlarm() })
		n.PowerOff()
		n.PowerOn()
		n.delivers(bodies...)
	})
}

// A queue is deleted while a mirror is away, whose disk has room for a third of a copy until its alarm.
func TestStagedQuarantineOfASharedBacklogRaisesNoAlarm(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, away := c.roles()
		must(t, setPolicy(leader, placed(master, away)))
		bodies := master.storeSharedBacklogs()
		must(t, away.Stop())
		_, err := master.channel().QueueDelete("q", false, false, false)
		must(t, err)
		freeDisk := away.disk.occupy(7 << 20)
		away.Start()
		c.logs("messages of a deleted queue set aside")
		if strings.Contains(c.log.text(), "resource alarm") {
			t.Error("there was an alarm")
		}
		freeDisk()
		c.fill(leader, "q", 0)
		away.salvageAllAs(admin.SalvageRequest{VHost: "/", Queue: "q"})
		leader.delivers(bodies...)
	}, keepNothing)
}
