//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
)

const (
	twoCopies   = `{"ha-mode":"exactly","ha-params":2,"ha-mirror-timeout":1000}`
	gaveUpOnOne = "gave up waiting for a second disk"
)

// Many queues lose their mirrors, and all ask the third node at once. That node admits them steadily, but needs several times
// ha-mirror-timeout for all.
func TestStagedBusyStandInsConfirmOnTwoDisks(t *testing.T) {
	stageBusyAdmissions(t, func(c *Cluster, leader, _ *Node) {
		must(c.t, setPolicy(leader, twoCopies))
		time.Sleep(time.Second)
	})
}

// A node restarts with the mirrors of many queues, whose publishers wait in another order than that in which the node opens its copies.
func TestStagedBusyRejoinConfirmsOnTwoDisks(t *testing.T) {
	stageBusyAdmissions(t, func(c *Cluster, _, mirror *Node) {
		mirror.Start()
		c.logs(`copy follows the master" node=` + mirror.Name()) // the admissions have begun
	})
}

// stageBusyAdmissions kills the mirror of many queues, and calls remedy. It then publishes a message to each queue, the last queue first,
// and checks that each confirm means two disks. The master's node is distant, so that admissions are slow.
func stageBusyAdmissions(t *testing.T, remedy func(c *Cluster, leader, mirror *Node)) {
	const queues = 3000
	synctest.Test(t, func(t *testing.T) {
		c := New(t, Options{Nodes: 3, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond}})
		flushes := c.checkSecondDisks().flushes
		for _, n := range c.Nodes {
			n.Start()
		}
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, strings.Replace(placed(master, mirror), "{", `{"ha-mirror-timeout":1000,`, 1)))
		must(t, master.importQueues(queues))
		leader.allInSync(queues, 1)
		mirror.Kill()
		time.Sleep(10 * time.Second)
		ch := master.channel()
		c.paths(master.touches, func(p *Path, _ bool) { p.Latency = 100 * time.Millisecond })
		remedy(c, leader, mirror)

		began, confirms := time.Now(), ch.NotifyPublish(make(chan rabbit.Confirmation, queues))
		for i := 1; i <= queues; i++ {
			name := fmt.Sprint("job/", i)
			flushes.watch(name)
			job := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte(name + ";")}
			must(t, ch.Publish("", fmt.Sprint("q", queues-i), false, false, job))
		}
		alone := 0
		for range queues {
			if confirm := <-confirms; !confirm.Ack || len(flushes.take(fmt.Sprint("job/", confirm.DeliveryTag))) < 2 {
				alone++
			}
		}
		if gaveUp := strings.Contains(c.log.text(), gaveUpOnOne); alone > 0 || gaveUp {
			t.Errorf("%d of %d messages are not confirmed on two disks; a master has given up: %t", alone, queues, gaveUp)
		}
		if took := time.Since(began); took < 1500*time.Millisecond {
			t.Errorf("the confirms took only %v, so no master had to wait long", took)
		}
	})
}

// The stand-in's node is silent. The master gives up in time and says so, and the message gets its second disk when the stand-in has joined.
func TestStagedMasterGivesUpOnASilentStandIn(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		master, third, mirror := c.roles()
		must(t, setPolicy(master, placed(master, mirror)))
		c.fill(master, "q", 0)
		master.seesInSync(1)
		must(t, setPolicy(master, twoCopies))
		mirror.Kill()
		time.Sleep(10 * time.Second)
		resume, began := third.suspend(), time.Now()
		master.store("alone")
		if took := time.Since(began); took < time.Second || took > 1200*time.Millisecond {
			t.Errorf("the confirm took %v", took)
		}
		resume()
		time.Sleep(5 * time.Second)
		if lines := strings.Count(c.log.text(), gaveUpOnOne); lines != 1 {
			t.Errorf("giving up is logged %d times", lines)
		}
		matches(t, "the metrics", master.page(":15692/metrics"), `(?m)^warren_second_disk_timeouts_total\S* 1$`)
		master.Kill()
		master.unmount(dataDir)
		mirror.Start()
		third.sees("q", "has a new master", func(q info.Queue) bool { return q.State != "down" && q.Node == third.Name() })
		third.delivers("alone")
	})
}
