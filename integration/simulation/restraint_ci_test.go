//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/config"
	"warren/dataplane/door/mqtt/mqtttest"
	mqtt "warren/dataplane/door/mqtt/packet"
)

func (c *Cluster) hasNotOverreacted() {
	c.t.Helper()
	if lines := c.overreactions(); len(lines) > 0 {
		c.t.Errorf("the cluster has overreacted: %q", lines)
	}
}

// Raft's small packets pass, so the leader keeps its majority there while its links to both others stand still.
func TestStagedLeaderWithAWrongMTUCondemnsNobody(t *testing.T) {
	for phase := time.Duration(0); phase < time.Second/2; phase += 130 * time.Millisecond {
		inThree(t, withDetours, lenient, func(t *testing.T, c *Cluster, leader, master, other *Node) {
			sound, faulty := []*rabbit.Channel{master.channel(), other.channel()}, leader.channel()
			master.seesInSync(2)
			time.Sleep(phase)
			c.paths(leader.touches, droppingFullPackets)
			send(t, faulty, 2*mtu)
			time.Sleep(servedWithin)
			for _, ch := range sound {
				if ch.IsClosed() || confirmTime(t, ch) > time.Second {
					t.Error("a node of the sound majority has not kept serving its client")
				}
			}
		})
	}
}

// Both others send the leader a full packet, so it misses them before they miss it. No ring has a reason to ask for an election.
func TestStagedLeaderWithoutLinksIsReplaced(t *testing.T) {
	inThree(t, withDetours, `{"max-length":10}`, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		c.fill(leader, "at the leader", 0)
		sound := []*rabbit.Channel{master.channel(), other.channel()}
		for _, size := range []int{1, 2 * mtu} {
			c.paths(leader.touches, func(p *Path, _ bool) { p.SmallOnly = size > mtu })
			for _, ch := range sound {
				must(t, ch.Publish("", "at the leader", false, false, rabbit.Publishing{Body: make([]byte, size)}))
			}
			time.Sleep(servedWithin)
		}
		if strings.Contains(c.log.text(), `"declaring nodes down" node=`+leader.Name()) {
			t.Error("the leader has condemned the others")
		}
		for _, ch := range sound {
			must(t, ch.QueueBind("q", "new", "amq.direct", false, nil))
		}
	})
}

// The leader's heartbeats still arrive, and say that it leads.
func TestStagedDeafLeaderPausesNobodyElse(t *testing.T) {
	for phase := time.Duration(0); phase < time.Second/2; phase += 130 * time.Millisecond {
		inThree(t, withDetours, `{"max-length":10}`, func(t *testing.T, c *Cluster, leader, master, other *Node) {
			c.fill(leader, "at the leader", 0)
			sound := []*rabbit.Channel{master.channel(), other.channel()}
			time.Sleep(phase)
			for _, size := range []int{1, 2 * mtu} {
				c.paths(func(_, to string) bool { return to == leader.Machine.Name }, func(p *Path, _ bool) { p.SmallOnly = size > mtu })
				for _, ch := range sound {
					must(t, ch.Publish("", "at the leader", false, false, rabbit.Publishing{Body: make([]byte, size)}))
				}
				time.Sleep(servedWithin)
			}
			for _, ch := range sound {
				must(t, ch.QueueBind("q", "new", "amq.direct", false, nil))
			}
		})
	}
}

func TestStagedRateLimitClosesNoClient(t *testing.T) {
	inThree(t, withDetours, shortQueue, func(t *testing.T, c *Cluster, _, master, _ *Node) {
		master.seesInSync(2)
		master.limitRate(leastRate, false)
		const size = 500_000
		if rate := flood(c, master, 2, size)(20*time.Second) * size; rate < leastRate/3 {
			t.Errorf("the publisher gets %.0f of %d bytes a second", rate, leastRate)
		}
		c.hasNotOverreacted()
	})
}

// The publisher's node floods one of its links, so the other looks sound.
func TestStagedRateLimitDrawsNoDetour(t *testing.T) {
	inThree(t, withDetours, `{"max-length":10}`, func(t *testing.T, c *Cluster, _, _, other *Node) {
		other.limitRate(leastRate, false)
		flood(c, other, 8, 4000)(15 * time.Second)
		if strings.Contains(c.log.text(), "another node carries it") {
			t.Error("a link at its node's rate limit has taken a detour")
		}
		c.hasNotOverreacted()
	})
}

func TestStagedLossyNodeStaysWhileNoWorkWaits(t *testing.T) {
	inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, _, master, _ *Node) {
		master.seesInSync(2)
		c.paths(master.touches, func(p *Path, _ bool) { p.Loss = 0.12 })
		time.Sleep(20 * time.Second)
		if strings.Contains(c.log.text(), "work stands still") {
			t.Error("the node was declared down for its lost packets")
		}
	})
}

func TestStagedSharedStallClosesNoClient(t *testing.T) {
	const stall = 50 * time.Second
	for _, stalled := range [][]int{{0, 1, 2}, {0, 1}, {1, 2}} {
		inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
			nodes := []*Node{leader, master, other}
			master.seesInSync(2)
			channels := []*rabbit.Channel{leader.channel(), master.channel(), other.channel()}
			for _, i := range stalled {
				time.AfterFunc(stall, nodes[i].disk.hang())
			}
			var clients sync.WaitGroup
			for _, ch := range channels {
				confirmed := send(t, ch, 100)
				clients.Go(func() {
					if _, err := ch.QueueDeclare("", false, false, true, false, nil); err != nil || !confirmed() {
						t.Errorf("with the disks %v stalled, a client has failed: %v", stalled, err)
					}
				})
			}
			c.logs("disks do not respond")
			clients.Wait()
			c.hasNotOverreacted()
			if strings.Contains(c.log.text(), "taking it out of the view") {
				t.Error("a mirror was blamed for the stall")
			}
		})
	}
}

// withOnlyCompleteCopy leaves the backlog of q on its master alone, beside two unsynchronised mirrors. The master's node is then
// declared down, although the third node hears it.
func withOnlyCompleteCopy(t *testing.T, test func(t *testing.T, c *Cluster, other *Node, mend func())) {
	inThree(t, usual, `{"max-length":1000}`, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		publish(t, master.channel(), "q", 0, 10)
		must(t, setPolicy(leader, `{"ha-mode":"all"}`))
		time.Sleep(time.Second)
		publish(t, master.channel(), "q", 10, 12)
		mend := c.cutBetween(leader, master)
		c.logs("declaring nodes down")
		time.Sleep(2 * time.Second)
		test(t, c, other, mend)
	})
}

// The number of messages does not show a promotion with a loss, because the old master would bring the backlog back afterwards.
func TestStagedPromotionWaitsForACompleteCopyThatAnswers(t *testing.T) {
	withOnlyCompleteCopy(t, func(t *testing.T, c *Cluster, other *Node, mend func()) {
		time.AfterFunc(time.Second, mend)
		confirmTime(t, other.channel())
		other.holdsInAll("q", 13)
		if lossy := c.witness.lossyPromotions(); len(lossy) > 0 {
			t.Errorf("the promotions with a loss are %q", lossy)
		}
	})
}

// The master's crash costs the cluster its majority, so nothing can be promoted before the master's node is back.
func TestStagedMasterThatRestoresTheMajorityKeepsItsQueue(t *testing.T) {
	inThree(t, usual, `{"max-length":1000}`, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		publish(t, master.channel(), "q", 0, 10)
		must(t, setPolicy(leader, `{"ha-mode":"all"}`))
		time.Sleep(time.Second)
		other.Kill()
		time.Sleep(4 * time.Second)
		master.Kill()
		time.Sleep(2 * time.Second)
		master.Start()
		time.Sleep(10 * time.Second)
		leader.holdsInAll("q", 10)
		if lossy := c.witness.lossyPromotions(); len(lossy) > 0 {
			t.Errorf("the promotions with a loss are %q", lossy)
		}
	})
}

func TestStagedWaitForACompleteCopyIsBounded(t *testing.T) {
	withOnlyCompleteCopy(t, func(t *testing.T, c *Cluster, other *Node, _ func()) {
		half := other.conf.Timing.RecoveryWait / 2
		time.Sleep(half)
		if took := confirmTime(t, other.channel()); took > half {
			t.Errorf("a confirm has taken %v", took)
		}
		other.holdsInAll("q", 3)
		if lossy := c.witness.lossyPromotions(); len(lossy) != 1 {
			t.Errorf("the promotions with a loss are %q", lossy)
		}
	})
}

func TestStagedSlowDisksCauseNoStormOfElections(t *testing.T) {
	inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, leader, _, other *Node) {
		ch := other.channel()
		for _, n := range c.Nodes {
			n.disk.setSpeed(Speed{Sync: 800 * time.Millisecond})
		}
		bind := func() (elections uint64) {
			before := other.term()
			for key := range 5 {
				must(t, ch.QueueBind("q", fmt.Sprint(key, time.Now()), "amq.direct", false, nil))
			}
			return other.term() - before
		}
		if elections := bind(); elections > 0 {
			t.Errorf("%d elections were held beside a living leader", elections)
		}
		leader.Kill()
		if elections := bind(); elections < 1 || elections > 2 {
			t.Errorf("%d elections were held for one dead leader", elections)
		}
	})
}

// term is that of the last entry in the node's log.
func (n *Node) term() uint64 {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	logs := n.disk.metadata[dataDir+"/raft"].logs
	return logs[len(logs)-1].Term
}

func TestStagedNewLeaderGivesItsPredecessorTheConfiguredTime(t *testing.T) {
	o := withDetours
	o.Configure = func(c *config.Config) { c.Timing.UnreachableAfter = 20 * time.Second }
	inThree(t, o, mirrored, func(t *testing.T, c *Cluster, leader, _, _ *Node) {
		resume := leader.suspend()
		time.Sleep(10 * time.Second)
		resume()
		time.Sleep(20 * time.Second)
		if strings.Contains(c.log.text(), "declaring nodes down") {
			t.Error("the suspended leader was declared down")
		}
	})
}

// The login of a clean session deletes the queue of its predecessor.
func TestStagedDeviceLogsInDuringASharedStall(t *testing.T) {
	inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, _, first, second *Node) {
		logIn := func(n *Node) *mqtttest.Client {
			conn, err := c.client.Dial(t.Context(), "tcp", fmt.Sprint(n.Machine.Name, ":", mqttPort))
			must(t, err)
			device := mqtttest.New(conn, mqtt.V5)
			t.Cleanup(device.Close)
			_, err = device.Ask(t.Context(), &mqtt.Packet{Type: mqtt.Connect, Login: &mqtt.Login{Version: mqtt.V5, ClientID: "device", Clean: true}}, mqtt.ConnAck)
			must(t, err)
			_, err = device.Ask(t.Context(), &mqtt.Packet{Type: mqtt.Subscribe, Filters: []mqtt.Filter{{Text: "news", QoS: 1}}}, mqtt.SubAck)
			must(t, err)
			return device
		}
		device := logIn(first)
		for _, n := range c.Nodes {
			time.AfterFunc(50*time.Second, n.disk.hang())
		}
		device.Close()
		logIn(second)
		c.hasNotOverreacted()
	})
}

// Only the receiver finds the link silent, and it may be the end that does not dial.
func TestStagedLinkWithAWrongMTUTakesADetour(t *testing.T) {
	for _, ends := range [][2]int{{0, 1}, {1, 0}} {
		inThree(t, withDetours, `{"max-length":10}`, func(t *testing.T, c *Cluster, _, _, _ *Node) {
			sender, receiver := c.Nodes[ends[0]], c.Nodes[ends[1]]
			c.fill(receiver, "beyond", 0)
			ch := sender.channel()
			c.paths(func(from, to string) bool { return sender.touches(from, to) && receiver.touches(from, to) }, droppingFullPackets)
			d, err := ch.PublishWithDeferredConfirm("", "beyond", false, false, rabbit.Publishing{Body: make([]byte, 2*mtu)})
			must(t, err)
			time.Sleep(3 * time.Second)
			if !d.Acked() {
				t.Errorf("the message of %s has not reached %s", sender.Name(), receiver.Name())
			}
			c.hasNotOverreacted()
		})
	}
}
