//go:build ci

package simulation

import (
	"context"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
)

var withDetours = Options{Path: usual.Path, Disk: usual.Disk, Detours: true}

const tookDetour = "another node carries it"

func (n *Node) detoursInHistory() (events []history.Event) {
	must(n.c.t, n.Ask(func(ctx context.Context, node admin.Node) (err error) {
		events, err = admin.History.All(ctx, node, history.Query{Kinds: []history.Kind{history.Detour}, Everywhere: true, Limit: 100})
		return err
	}))
	return events
}

func TestStagedBrokenLinkTakesADetour(t *testing.T) {
	for name, ends := range map[string][2]int{"followers": {1, 2}, "leader and master": {0, 1}, "mirrors": {0, 2}} {
		t.Run(name, func(t *testing.T) {
			inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
				nodes, ch := []*Node{leader, master, other}, other.channel()
				master.seesInSync(2)
				mend := c.cutBetween(nodes[ends[0]], nodes[ends[1]])
				if took := confirmTime(t, ch); took > 3*time.Second {
					t.Errorf("a confirm has taken %v", took)
				}
				must(t, master.channel().QueueBind("q", "new", "amq.direct", false, nil))
				master.purge("q")
				other.routes(ch, "amq.direct", "new", master)
				master.seesInSync(2)
				leader.finds("link_detour")
				for i, n := range nodes {
					if carries := i != ends[0] && i != ends[1]; n.forbidsItsStop() != carries {
						t.Errorf("%s carries the link: %t; the check before its stop says otherwise", n.Name(), carries)
					}
				}
				mend()
				c.logs("the link is direct again")
				confirmTime(t, ch)
				c.reportedHealthy()
				time.Sleep(20 * time.Second) // the nodes exchange their events
				if events := leader.detoursInHistory(); len(events) != 2 {
					t.Errorf("the history has %+v", events)
				}
			})
		})
	}
}

func TestStagedFlappingLinkInterruptsOnce(t *testing.T) {
	inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, _, master, other *Node) {
		ch := other.channel()
		for flap := range 6 {
			mend := c.cutBetween(master, other)
			if took := confirmTime(t, ch); flap > 0 && took > time.Second/4 {
				t.Errorf("a confirm has taken %v in flap %d", took, flap)
			}
			time.Sleep(4 * time.Second)
			mend()
			time.Sleep(6 * time.Second)
		}
	})
}

func TestStagedDetourEndsWithItsCarrier(t *testing.T) {
	inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		mend := c.cutBetween(master, other)
		c.logs(tookDetour)
		master.seesInSync(2)
		mend()
		leader.PowerOff()
		c.Eventually(8*time.Second, "the queue confirms", func() bool {
			_, ok := other.confirms("q")
			return ok
		})
	})
}

func TestDistantNodesTakeNoDetour(t *testing.T) {
	const far = time.Second / 2
	inThree(t, withDetours, shortQueue, func(t *testing.T, c *Cluster, _, master, _ *Node) {
		for latency := 10 * time.Millisecond; latency < 2*far; latency *= 2 {
			c.paths(func(_, _ string) bool { return true }, func(p *Path, _ bool) { p.Latency = min(latency, far) })
			time.Sleep(10 * time.Second)
		}
		before := len(c.log.text())
		rate := flood(c, master, 20, 1000)(10 * time.Minute)
		if log := c.log.text()[before:]; rate == 0 || strings.Contains(log, "link up") || strings.Contains(log, leftOut) {
			t.Errorf("a link was made anew, or a mirror left out, at %.0f confirms per second", rate)
		}
	})
}

// The leader keeps its links, but takes no new connection. So the two others stay up, and find no route to each other.
func TestStagedClientsWithoutARouteToTheirMasterAreClosed(t *testing.T) {
	inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		c.fill(other, "spared", 0)
		stranded, spared := other.Connect(), other.channel()
		closed := stranded.NotifyClose(make(chan *rabbit.Error, 1))
		ch, err := stranded.Channel()
		must(t, err)
		must(t, ch.Confirm(false))
		publish(t, ch, "q", 0, 1)
		publish(t, spared, "spared", 0, 1)
		master.seesInSync(2)
		c.paths(leader.touches, func(p *Path, on bool) { p.RefuseNew = on })
		mend, began := c.cutBetween(master, other), time.Now()
		select {
		case why := <-closed:
			if took := time.Since(began); took < 15*time.Second || !strings.Contains(why.Reason, "cannot reach "+master.Name()) {
				t.Errorf("the connection is closed after %v: %v", took, why)
			}
		case <-time.After(hangLimit):
			t.Fatal("the connection is neither served nor closed")
		}
		publish(t, spared, "spared", 1, 2)
		// The master's ring is idle, and it lacks the lease that it needs to take this node's first message.
		if took := confirmTime(t, leader.channel()); took > servedWithin {
			t.Errorf("a confirm has taken %v", took)
		}
		mend()
		other.holdsInAll("q", 2)
	})
}

// Without detours, no node may confirm a message that misses a binding which its client was told of.
func TestStagedBindingWaitsForANodeBehindABrokenLink(t *testing.T) {
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, _, master, other *Node) {
		const late = 2 * time.Second
		binder := master.channel()
		c.cutBetween(master, other)
		time.Sleep(10 * time.Second)
		began := time.Now()
		time.AfterFunc(late, other.disk.hang()) // so it applies its log late
		must(t, binder.QueueBind("q", "new", "amq.direct", false, nil))
		if time.Since(began) < late {
			t.Errorf("the binding is answered after %v, before %s can know it", time.Since(began), other.Name())
		}
	})
}

func TestNarrowNodeHoldsAQueueUpOnce(t *testing.T) {
	o := Options{Path: Path{Latency: 200 * time.Microsecond, Bandwidth: 2e6}, Disk: usual.Disk, Detours: true}
	inThree(t, o, shortQueue, func(t *testing.T, c *Cluster, _, master, narrow *Node) {
		rate := flood(c, master, 4, 40_000)
		normal := rate(2 * time.Second)
		mend := narrow.slowLinks()
		c.logs(leftOut)
		rate(3 * time.Second)
		for second := range 45 {
			if got := rate(time.Second); got < normal/2 {
				t.Fatalf("%.0f confirms in second %d, %.0f before", got, second, normal)
			}
		}
		mend()
		master.seesInSync(2)
	})
}

func TestStagedFlappingNodeStaysOutUntilItIsNeeded(t *testing.T) {
	inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		for range 12 {
			mend := c.cut(other.touches)
			time.Sleep(5 * time.Second)
			mend()
			time.Sleep(7 * time.Second)
		}
		if failures := strings.Count(c.log.text(), "declaring nodes down"); failures > 3 {
			t.Errorf("the node was declared down %d times", failures)
		}
		master.Kill()
		c.Eventually(5*time.Second, "the queue confirms", func() bool {
			_, ok := other.confirms("q")
			return ok
		})
	})
}

func TestNarrowLinkTakesADetour(t *testing.T) {
	inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, _, master, other *Node) {
		ch := other.channel()
		time.Sleep(time.Second)
		between := func(from, to string) bool { return master.touches(from, to) && other.touches(from, to) }
		c.paths(between, func(p *Path, _ bool) { p.Bandwidth = 32_000 })
		began := time.Now()
		for range 10 {
			if !send(t, ch, 200_000)() || time.Since(began) > servedWithin {
				t.Fatalf("the confirms have taken %v", time.Since(began))
			}
		}
	})
}

func TestStagedLossyNodeIsTakenOutUntilItIsMended(t *testing.T) {
	for _, leads := range []bool{false, true} {
		inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
			bad, ch := map[bool]*Node{false: master, true: leader}[leads], other.channel()
			master.seesInSync(2)
			bad.losePackets(0.25) // enough for work to stand still, without which a node stays
			var slow []time.Duration
			for began := time.Now(); time.Since(began) < 30*time.Second; time.Sleep(50 * time.Millisecond) {
				if at, took := time.Since(began), confirmTime(t, ch); at > 20*time.Second && took > 150*time.Millisecond {
					slow = append(slow, took)
				}
			}
			// A mirror may return on a lucky measurement, and hold up one confirm before it is left out again.
			if len(slow) > 1 || len(slow) == 1 && slow[0] > time.Second {
				t.Fatalf("after 20 s, confirms have still taken %v", slow)
			}
			bad.losePackets(0)
			other.seesInSync(2)
		})
	}
}

// A node that learns of its verdict ends its incarnation, and tells the others. So its leases need not run out. The test counts,
// since TCP delays that word in one cluster of ten. Eight are late if nobody heeds it.
func TestStagedPromotionDoesNotWaitForANodeThatHasGivenUp(t *testing.T) {
	const clusters, mostLate = 20, 10
	late := 0
	for range clusters {
		inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, _, master, other *Node) {
			master.seesInSync(2)
			flood(c, other, 1, 100)
			master.losePackets(0.25)
			c.Eventually(time.Minute, "a mirror is promoted", func() bool { return strings.Contains(c.log.text(), "copy is promoted") })
			master.losePackets(0)
			if confirmTime(t, other.channel()) > 1500*time.Millisecond {
				late++
			}
		})
	}
	if late > mostLate {
		t.Errorf("%d of %d promoted masters have waited for leases", late, clusters)
	}
}

// losePackets has all links between the node and the others lose a share of their packets.
func (n *Node) losePackets(share float64) {
	for _, peer := range n.c.Nodes {
		if peer != n {
			n.c.net.set(n.Machine.Name, peer.Machine.Name, func(p *Path) { p.Loss = share })
			n.c.net.set(peer.Machine.Name, n.Machine.Name, func(p *Path) { p.Loss = share })
		}
	}
}

// At this loss the master either moves in time, or its node is declared down. Which packets are lost is chance, so the test counts.
func TestStagedLossyMasterIsReplacedInTime(t *testing.T) {
	const clusters, mostLate, inTime = 20, 3, 11 * time.Second
	late := 0
	for range clusters {
		inThree(t, withDetours, mirrored, func(t *testing.T, _ *Cluster, _, master, other *Node) {
			ch := other.channel()
			master.seesInSync(2)
			master.losePackets(0.15)
			for began := time.Now(); time.Since(began) < inTime+3*time.Second; time.Sleep(50 * time.Millisecond) {
				if confirmTime(t, ch) > 150*time.Millisecond && time.Since(began) > inTime {
					late++
					return
				}
			}
		})
	}
	if late > mostLate {
		t.Errorf("%d of %d clusters had slow confirms after %v", late, clusters, inTime)
	}
}

func TestStagedLossyNodeStaysForItsUnmirroredQueue(t *testing.T) {
	inThree(t, withDetours, `{"max-length":1000}`, func(t *testing.T, c *Cluster, _, master, other *Node) {
		ch := other.channel()
		_, err := master.channel().QueueDelete("q", false, false, false)
		must(t, err)
		_, err = master.channel().QueueDeclare("q", false, false, false, false, nil) // it would end with its node
		must(t, err)
		master.losePackets(0.15)
		for began := time.Now(); time.Since(began) < 20*time.Second; time.Sleep(50 * time.Millisecond) {
			confirmTime(t, ch)
		}
		if strings.Contains(c.log.text(), "work stands still behind its bad links") {
			t.Error("the node was declared down for the waits")
		}
	})
}

func TestStagedAlarmHoldsThroughADetour(t *testing.T) {
	inThree(t, withDetours, mirrored, func(t *testing.T, c *Cluster, _, master, other *Node) {
		other.ballast.Store(memoryLimit)
		time.Sleep(alarmDelay)
		from := len(c.log.text())
		mend := c.cutBetween(master, other)
		c.logs(tookDetour)
		mend()
		c.logs("the link is direct again")
		if strings.Contains(c.log.text()[from:], "resource alarm cleared") {
			t.Error("a node has forgotten the alarm")
		}
		other.Kill()
		time.Sleep(alarmDelay)
		if took := confirmTime(t, master.channel()); took > time.Second {
			t.Errorf("a publisher has waited %v for the alarm of a dead node", took)
		}
	})
}
