//go:build ci

package simulation

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sys/unix"

	"warren/ctl/admin"
)

// A master that has fallen silent delivers a publish. Its successor hands the queue over before the publisher's node has repeated it.
func TestStagedRepeatAfterTwoChangesOfMaster(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		leader, master, second := c.roles()
		others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return n == leader || n == master || n == second })
		third, publisher := others[0], others[1]
		must(t, setPolicy(leader, placed(master)))
		c.fill(master, "q", 0)
		must(t, setPolicy(leader, placed(master, second)))
		leader.seesInSync(1)
		must(t, setPolicy(leader, placed(master, second, third)))
		leader.seesInSync(2)
		ch := publisher.channel()
		_, _, err := ch.Get("q", true) // the channel is attached to the queue
		must(t, err)
		deliveries, err := master.channel().Consume("q", "", false, false, false, false, nil)
		must(t, err)
		time.Sleep(time.Second)

		defer c.cut(func(from, to string) bool {
			return from == master.Machine.Name || from == publisher.Machine.Name && to == second.Machine.Name
		})()
		confirmed := send(t, ch, 0)
		if d := <-deliveries; d.DeliveryTag != 1 {
			t.Fatal("the silent master delivers nothing")
		}

		c.logs(`copy is master" node=` + second.Name())
		must(t, order(leader, admin.TransferQueue, admin.QueueOnNode{VHost: "/", Name: "q", Node: third.Name()}))
		if !confirmed() {
			t.Fatal("the message is not confirmed")
		}
		third.takes("", true)
	})
}

// A cut fills the master's socket, so that the word of a delivery waits in its process. It dies just after the network has healed, and
// its kernel sends what the socket holds and ends the stream in order.
func TestStagedMasterDiesAsTheCutHeals(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, strings.Replace(placed(master, mirror), "{", `{"ha-min-in-sync":2,`, 1)))
		c.fill(master, "q", 1)
		master.seesInSync(1)
		ch := master.channel()
		mend := c.cut(func(from, to string) bool { return master.touches(from, to) && mirror.touches(from, to) })
		for range 3 {
			must(t, ch.Publish("", "q", false, false, rabbit.Publishing{Body: make([]byte, window/2)}))
		}
		time.Sleep(100 * time.Millisecond)
		master.takes("0", false)
		time.Sleep(time.Second)
		mend()
		master.Kill()
		mirror.takes("0", true)
	})
}

// The last mirror of a ring learns late, and all at once, that the one before it was cut off and has come back, and that the master is dead.
func TestStagedBrokenRingIsLearnedOfLate(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		leader, master, middle := c.roles()
		last := c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n != leader && n != master && n != middle })]
		must(t, setPolicy(leader, placed(master)))
		c.fill(master, "q", 1)
		must(t, setPolicy(leader, placed(master, middle)))
		leader.seesInSync(1)
		must(t, setPolicy(leader, placed(master, middle, last)))
		leader.seesInSync(2)
		ch := master.channel()
		time.Sleep(time.Second)

		mendDisk := last.disk.hang()
		defer leader.changeMetadata()() // what follows this entry arrives in one batch
		mendFirewall := c.paths(middle.touches, refusing)
		c.logs(`peer is down" node=` + master.Name())
		_, _, err := ch.Get("q", false)
		must(t, err)
		mendFirewall()
		c.logs(`peer is up" node=` + leader.Name())
		master.Kill()
		c.logs(`peer is down" node=` + leader.Name())
		mendDisk()
		c.logs(`copy is master" node=` + last.Name())
		last.takes("0", true)
	})
}

// The master has removed a message, and cannot tell its mirror. It begins a new term when its handover fails, and there the repeated
// acknowledgement finds nothing to remove. The consumer's node must keep it for the mirror all the same.
func TestStagedAcknowledgementOutlastsAFailedHandover(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 1)
		master.seesInSync(1)
		ch := leader.channel()
		d, _, err := ch.Get("q", false)
		must(t, err)
		time.Sleep(time.Second)
		defer c.cut(func(from, to string) bool { return master.touches(from, to) && mirror.touches(from, to) })()
		must(t, d.Ack(false))
		time.Sleep(100 * time.Millisecond)
		var moving sync.WaitGroup
		defer moving.Wait()
		moving.Go(func() {
			_ = order(master, admin.TransferQueue, admin.QueueOnNode{VHost: "/", Name: "q", Node: mirror.Name()})
		})
		c.logs("master transfer timed out")
		time.Sleep(100 * time.Millisecond)
		master.Kill()
		leader.delivers()
	})
}

// A policy takes the middle of a ring away. The master has not heard of that when it delivers a message, and dies.
func TestStagedMasterDiesAsItsSuccessorLosesItsPlace(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		last, master, middle := c.roles()
		must(t, setPolicy(last, placed(master)))
		c.fill(master, "q", 1)
		must(t, setPolicy(last, placed(master, middle)))
		last.seesInSync(1)
		must(t, setPolicy(last, placed(master, middle, last)))
		last.seesInSync(2)
		ch := master.channel()
		time.Sleep(10 * time.Second)

		defer master.disk.hang()()
		var setting sync.WaitGroup
		defer setting.Wait()
		setting.Go(func() { _ = setPolicy(last, placed(master, last)) })
		time.Sleep(100 * time.Millisecond)
		_, _, err := ch.Get("q", false)
		must(t, err)
		time.Sleep(10 * time.Millisecond)
		master.Kill()
		last.takes("0", true)
	})
}

// The word of a delivery is lost with a link. The master's node links again, but its disk has failed, so nothing repeats it.
func TestStagedMasterLinksAgainWithoutItsQueues(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 1)
		master.seesInSync(1)
		ch := master.channel()
		mendLeader, resume := leader.disk.hang(), mirror.suspend() // no majority declares anybody down
		_, _, err := ch.Get("q", false)
		must(t, err)
		mendMaster := master.disk.fail(unix.EIO)
		must(t, ch.Publish("", "q", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent}))
		c.logs(`link down" node=` + mirror.Name() + " peer=" + master.Name())
		resume()
		c.logs(`link up" node=` + mirror.Name() + " peer=" + master.Name())
		mendMirror := mirror.disk.hang()
		mendMaster()
		c.logs(`link down" node=` + mirror.Name() + " peer=" + master.Name() + ".*goodbye")
		mendMirror()
		mendLeader()
		mirror.takes("0", true)
	})
}

// A disk may lack the marks of the last deliveries after a power failure, but not after a stop in good order.
func TestStagedOnlyACrashFlagsWhatNobodyHad(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		c.fill(n, "q", 2)
		must(t, n.Stop())
		n.Start()
		// The confirm means that the disk has the queue's new epoch. A copy that has missed an epoch flags all messages for that reason.
		c.fill(n, "q", 1)
		n.takes("0", false)
		n.PowerOff()
		n.PowerOn()
		n.takes("0", true)
		n.takes("1", true)
	})
}
