//go:build ci

package simulation

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/broker/host/datadir"
	"warren/metadata/base/clock"
)

// A message that waits for room is taken when there is some, whatever the machine's clock shows.
func TestStagedRoomWithAWrongClock(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		c.fill(n, "q", 0)
		must(t, n.Stop())
		dir, err := datadir.Open(n.disk.mem, time.Now, dataDir, n.Name())
		must(t, err)
		must(t, dir.SetTime(clock.Exact(time.Now().Add(-time.Hour)).Even))
		dir.Close()
		n.Start()
		c.fill(n, "q", 1)
		free := n.disk.occupy(8 << 20)
		time.Sleep(15 * time.Second) // the node measures its disk
		confirmed := send(t, n.channel(), 8<<20)
		time.Sleep(time.Second)
		free()
		if !confirmed() {
			t.Error("the message is not confirmed")
		}
	})
}

// A mirror that offers itself while the metadata have no majority joins when they have one again, however long that takes.
func TestStagedJoinWithoutMajority(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		c.fill(master, "q", 3)
		c.net.set(mirror.Machine.Name, master.Machine.Name, func(p *Path) { p.Latency = 300 * time.Millisecond })
		must(t, setPolicy(leader, placed(master, mirror)))
		for _, n := range c.Nodes {
			if n != master && n != mirror {
				n.PowerOff()
			}
		}
		time.Sleep(35 * time.Second)
		for _, n := range c.Nodes {
			n.ensure()
		}
		master.seesInSync(1)
	})
}

// A master that reaches no majority blames no mirror, so none is kept out when the links return.
func TestStagedDropWithoutMajority(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		master, mirror, third := c.roles()
		must(t, setPolicy(master, placed(master, mirror)))
		c.fill(master, "q", 1)
		master.seesInSync(1)
		ch := master.channel()
		third.Kill()
		mend := c.paths(mirror.touches, refusing)
		send(t, ch, 1)
		time.Sleep(30 * time.Second)
		if strings.Contains(c.log.text(), "taking it out of the view") {
			t.Error("the master has tried to drop its mirror")
		}
		mend()
		master.seesInSync(1)
	})
}

// A message expires by when its master hands it out: not by when a client asked for it, nor by when it arrives.
func TestStagedExpiryUnderWay(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, master, other := c.roles()
		ch, getter := master.channel(), other.channel()
		_, err := ch.QueueDeclare("q", true, false, false, false, rabbit.Table{"x-message-ttl": 300})
		must(t, err)
		for _, way := range [][2]*Node{{master, other}, {other, master}} {
			_, _, err := getter.Get("q", true) // the channel is attached to the queue
			must(t, err)
			publish(t, ch, "q", 0, 1)
			time.AfterFunc(time.Second/2, c.cut(func(from, to string) bool { return from == way[0].Machine.Name && to == way[1].Machine.Name }))
			asked := time.Now()
			if _, got, err := getter.Get("q", true); err != nil || got != (way[0] == master) || time.Since(asked) < time.Second/2 {
				t.Errorf("held up on the way from %s: after %s a message came: %t, %v", way[0].Name(), time.Since(asked), got, err)
			}
		}
	})
}

// A message that a length limit had pushed out when its master died may be in the queue again. It has the mark of a repeated delivery
// then, since its letter may have arrived, and later messages may have been delivered.
func TestStagedDroppedMessageReturns(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, target := c.roles()
		must(t, setPolicy(leader, placed(master, leader)))
		c.fill(target, "alone", 0)
		ch := master.channel()
		_, err := ch.QueueDeclare("q", true, false, false, false,
			rabbit.Table{"x-max-length": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "alone"})
		must(t, err)
		target.disk.setSpeed(Speed{Sync: time.Second})
		publish(t, ch, "q", 0, 2)
		_, _, err = ch.Get("q", true)
		must(t, err)
		time.Sleep(100 * time.Millisecond)
		master.Kill()
		d, ok, err := leader.channel().Get("q", true)
		must(t, err)
		if ok && !d.Redelivered {
			t.Errorf("message %s comes as if nobody had had it", d.Body)
		}
	})
}

// A mirror that fails to write to its dead master still reads what that one sent last.
func TestStagedLastWordsAreRead(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 1)
		master.seesInSync(1)
		ch := mirror.channel()
		publish(t, ch, "q", 1, 2)
		c.net.set(master.Machine.Name, mirror.Machine.Name, func(p *Path) { p.Latency = 2 * time.Millisecond })
		master.takes("0", false)
		master.Kill()
		for range 3 {
			send(t, ch, 1)
			time.Sleep(100 * time.Microsecond)
		}
		mirror.takes("0", true)
	})
}

// A mirror that returns learns which of its messages were delivered while it was away.
func TestStagedDeliveredInAbsence(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 2)
		must(t, mirror.Stop())
		master.takes("0", false)
		mirror.Start()
		leader.seesInSync(1)
		must(t, master.Stop())
		leader.takes("0", true)
		leader.takes("1", false)
	})
}

// The last mirror of a ring does not hear of deliveries while the one before it is cut off. They are marked though the master dies before
// the ring is mended.
func TestStagedRingIsBrokenInTheMiddle(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		leader, master, middle := c.roles()
		// They join one by one, since members of the same age stand in the order of their names.
		must(t, setPolicy(leader, placed(master)))
		c.fill(master, "q", 1)
		must(t, setPolicy(leader, placed(master, middle)))
		leader.seesInSync(1)
		// The queue needs all three, or the master would mend the ring at once by leaving the silent mirror out.
		must(t, setPolicy(leader, strings.Replace(placed(master, middle, leader), "{", `{"ha-min-in-sync":3,`, 1)))
		leader.seesInSync(2)
		defer c.cut(middle.touches)()
		master.takes("0", false)
		c.logs("declaring nodes down")
		master.Kill()
		leader.takes("0", true)
	})
}

// A new master delivers by priority what the old one has taken.
func TestStagedPrioritiesSurviveAFailover(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, _ := c.roles()
		must(t, setPolicy(leader, mirrored))
		ch := master.channel()
		_, err := ch.QueueDeclare("q", true, false, false, false, rabbit.Table{"x-max-priority": 2})
		must(t, err)
		for priority, body := range []string{"low", "middle", "high"} {
			p := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Priority: uint8(priority), Body: []byte(body)}
			if d, err := ch.PublishWithDeferredConfirm("", "q", false, false, p); err != nil || !d.Wait() {
				t.Fatalf("%q is not confirmed: %v", body, err)
			}
		}
		master.Kill()
		leader.seesInSync(1)
		leader.delivers("high", "middle", "low")
	})
}

// A transient queue whose only mirror may not be promoted ends with its master, and can be declared again.
func TestStagedTransientQueueLosesItsMaster(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, _ := c.roles()
		ch := master.channel()
		_, err := ch.QueueDeclare("q", false, false, false, false, nil)
		must(t, err)
		publish(t, ch, "q", 0, 1)
		must(t, setPolicy(leader, `{"ha-mode":"all","ha-promote-on-failure":"when-synced"}`))
		time.Sleep(time.Second)
		master.Kill()
		c.Eventually(10*time.Second, "the queue can be declared", func() bool {
			_, err := leader.channel().QueueDeclare("q", false, false, false, false, nil)
			return err == nil
		})
	})
}

// A node that has not heard of a change yet does not answer a request for another change from what it knows.
func TestStagedNodeIsBehind(t *testing.T) {
	for name, request := range map[string]func(t *testing.T, leader, behind *Node, lag func()){
		"delete": func(t *testing.T, leader, behind *Node, lag func()) {
			ch := behind.channel() // later the node may be down, if the link comes back late
			lag()
			leader.c.fill(leader, "q", 0)
			_, err := ch.QueueDelete("q", false, false, false)
			if _, queues, _ := leader.view(); err == nil && len(queues) > 0 {
				t.Error("the queue is there after its deletion")
			}
		},
		"declare": func(t *testing.T, leader, behind *Node, lag func()) {
			leader.c.fill(leader, "q", 0)
			ch := behind.channel()
			lag()
			_, err := leader.channel().QueueDelete("q", false, false, false)
			must(t, err)
			if _, err := ch.QueueDeclare("q", false, false, false, false, nil); err != nil && strings.Contains(err.Error(), "inequivalent") {
				t.Error(err)
			}
		},
		"forget": func(t *testing.T, leader, behind *Node, lag func()) {
			lag()
			if askMember(leader, Change{Name: "new", Verb: Set}) != Done || askMember(behind, Change{Name: "new", Verb: Remove}) == Absent {
				t.Error("the new member is not known")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, behind, _ := c.roles()
				request(t, leader, behind, func() { time.AfterFunc(2100*time.Millisecond, c.cut(behind.touches)) })
				time.Sleep(3 * time.Second)
			})
		})
	}
}

// A member that is let in again, as after the loss of its disk, is a member all the time.
func TestStagedMemberEntersAgain(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, _, _ := c.roles()
		askMember(leader, Change{Name: "new", Verb: Set})
		var all sync.WaitGroup
		var entered atomic.Bool
		all.Go(func() {
			defer entered.Store(true)
			if askMember(leader, Change{Name: "new", Verb: Set}) != Done {
				t.Error("the member is not let in again")
			}
		})
		for !entered.Load() {
			time.Sleep(time.Millisecond / 2)
			all.Go(func() {
				if askMember(leader, Change{Name: "new", Verb: Find}) != Done {
					t.Error("the member is not known")
				}
			})
		}
		all.Wait()
	})
}

// A node returns empty before anybody has missed it. It gets no vote until it has metadata: it would refuse to cast it, and a leader that
// needs it would never be elected.
func TestStagedEmptyNodeGetsNoVote(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, lost, _ := c.roles()
		lost.wipe()
		lost.ensure()
		c.logs("joined the cluster of a peer")
		votes := func() bool { return strings.Contains(c.log.text(), "is now a voter") }
		mend := lost.disk.hang()
		time.Sleep(time.Second)
		if votes() {
			t.Error("the node has a vote and no metadata")
		}
		mend()
		c.Eventually(time.Minute, "the node votes", votes)
	})
}

// A machine whose clock is behind can take the name of a node that was forgotten.
func TestStagedSuccessorWithASlowClock(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, lost, _ := c.roles()
		lost.wipe()
		insist(leader, admin.ForgetNode, admin.Removal{Force: true, Name: lost.Name()})
		lost.ahead.Store(int64(-time.Hour))
		lost.ensure()
		time.Sleep(20 * time.Second)
		conn := lost.Connect()
		time.Sleep(5 * time.Second)
		if conn.IsClosed() {
			t.Error("the node does not stay up")
		}
	})
}

// A clock that was set does not end a message's life, neither at once nor after a restart.
func TestStagedClockIsSet(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		must(t, setPolicy(n, `{"message-ttl":60000}`))
		c.fill(n, "q", 1)
		n.ahead.Store(int64(time.Hour))
		time.Sleep(2 * time.Second)
		must(t, n.Stop())
		n.Start()
		n.takes("0", false)
	})
}
