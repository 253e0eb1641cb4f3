//go:build ci

package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/broker/config"
)

func TestAnyZoneMayFail(t *testing.T) {
	for _, zone := range []string{"a", "b", "c"} {
		t.Run(zone, func(t *testing.T) { loseZone(t, zone) })
	}
}

// Of nine nodes the first seven would vote, of which five are in one zone.
func TestVotersAreSpreadOverZones(t *testing.T) {
	inZones(t, "aaaaabbcc", func(t *testing.T, c *Cluster) {
		c.Eventually(time.Minute, "no zone has a majority of the seven voters", func() bool {
			voters := ""
			must(t, c.Nodes[0].Ask(func(ctx context.Context, a admin.Node) error {
				status, err := admin.ClusterStatus.Ask(ctx, a, admin.None{})
				for _, n := range status.Nodes {
					if n.Voter {
						voters += n.Zone
					}
				}
				return err
			}))
			return len(voters) == 7 && strings.Count(voters, "a") == 3
		})
	})
}

// loseZone has six nodes lose a zone under load. Queues have two copies, which without zones would be on neighbours.
func loseZone(t *testing.T, zone string) {
	inZones(t, "aabbcc", func(t *testing.T, c *Cluster) {
		rng := rand.New(rand.NewPCG(uint64(zone[0]), 1))
		routes := &Topology{Routes: topology.Routes[:2], Queues: topology.Queues[:3]}
		s := &stage{clients: &clients{c: c, t: routes, h: &History{began: time.Now()}}, rng: rng}
		must(t, setPolicy(c.Nodes[0], fewer))
		for i, q := range routes.Queues {
			c.fill(c.Nodes[2*i], q.Name, 0) // a master in each zone
		}
		must(t, routes.declare(c))
		must(t, setPolicy(c.Nodes[0], fewer))
		publishing, stop := context.WithCancel(context.Background())
		consuming, end := context.WithCancel(context.Background())
		defer func() { stop(); end(); c.client.kill(true); s.senders.Wait(); s.all.Wait() }()
		s.ctx, s.done = publishing, consuming
		s.start(rng)
		s.startBystanders(rng, allBystanders())
		s.serving("at first", routes.publishers())
		c.whole(routes)
		s.pace.rush(20 * time.Millisecond)
		time.Sleep(10 * time.Millisecond)
		for _, n := range c.Nodes {
			if n.conf.Replication.Zone == zone {
				n.PowerOff()
			}
		}
		s.serving("without zone "+zone, routes.publishers())
		stop()
		s.finish(&s.senders)
		c.Eventually(recovery, "all that was confirmed is delivered", func() bool { return len(routes.Missing(s.h.Events())) == 0 })
		end()
		s.finish(&s.all)
		s.judge(nil)
	})
}

func TestAutomaticRebalancing(t *testing.T) {
	t.Parallel()
	o := usual
	o.Configure = func(c *config.Config) {
		c.Replication.AutoRebalance = true
		c.Timing.HeartbeatInterval, c.Timing.Lease, c.Timing.UnreachableAfter = 5*time.Second, time.Minute, time.Minute // minutes pass
	}
	inThree(t, o, mirrored, func(t *testing.T, c *Cluster, _, master, _ *Node) {
		for i := range 5 {
			c.fill(master, fmt.Sprint("q", i), 1)
		}
		time.Sleep(3*time.Minute + 10*time.Second)
		if got := c.masters(); !slices.Equal(got, []int{2, 2, 2}) || strings.Count(c.log.text(), "rebalancing moves a master") != 4 {
			t.Errorf("the nodes have %v masters after %d moves", got, strings.Count(c.log.text(), "rebalancing moves a master"))
		}
	})
}

func TestZonesAreExplainedAndRepaired(t *testing.T) {
	t.Parallel()
	inZones(t, "abab", func(t *testing.T, c *Cluster) {
		n, sameZone := c.Nodes[0], c.Nodes[2]
		must(t, setPolicy(n, mirrored))
		c.fill(n, "q", 3)
		if got := n.ringZones("q"); got != "aabb" {
			t.Errorf("a new ring visits the zones %s, want aabb", got)
		}
		must(t, sameZone.Stop())
		sameZone.Start()
		n.seesInSync(3)
		must(t, c.Nodes[1].Stop())
		c.Nodes[1].Start()
		n.seesInSync(3)
		before := n.ringZones("q")
		n.rebalance()
		if before != "abab" || n.ringZones("q") != "aabb" {
			t.Errorf("the ring visits the zones %s after restarts and %s after rebalancing, want abab and aabb", before, n.ringZones("q"))
		}

		must(t, setPolicy(n, placed(n, sameZone)))
		n.seesInSync(1)
		must(t, setPolicy(n, fewer))
		if !n.explains("q", "Its copies are not spread over the zones as well as they could be.") ||
			!n.explains("q", "If zone a fails: the cluster loses its majority, and all nodes pause until the zone is back.") {
			t.Errorf("two copies in one zone are explained as %+v", why.Explain(admin.ObjectName{}, n.ring("q")))
		}
		stops := func() (out admin.ZoneOutcome) {
			must(t, n.Ask(func(ctx context.Context, a admin.Node) (err error) {
				out, err = admin.TryZone.Ask(ctx, a, admin.ObjectName{Name: "a"})
				return err
			}))
			return out
		}
		if out := stops(); out.Stop.Count != 1 || !out.NoMajority || len(out.Nodes) != 2 {
			t.Errorf("without zone a: %+v, want that the queue stops", out)
		}
		n.rebalance()
		if n.ringZones("q") != "ab" || stops().Move.Count != 1 {
			t.Errorf("after rebalancing the copies are in the zones %s, and without zone a: %+v", n.ringZones("q"), stops())
		}
	})
}
