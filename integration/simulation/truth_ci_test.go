//go:build ci

package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
)

func TestStagedFindings(t *testing.T) {
	t.Parallel()
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		c.fill(other, "alone", 1)
		leader.finds()

		must(t, order(other, admin.Drain, admin.None{}))
		leader.finds("node_maintenance")
		must(t, order(other, admin.Revive, admin.None{}))
		other.ballast.Store(memoryLimit)
		leader.finds("alarm")
		other.ballast.Store(0)
		must(t, setPolicy(leader, `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic","ha-min-in-sync":3}`))
		leader.finds("policy_unmet", "queues_not_confirming")
		must(t, setPolicy(leader, mirrored))
		leader.finds()

		mend := c.cut(func(from, to string) bool { return master.touches(from, to) && other.touches(from, to) })
		c.Eventually(20*time.Second, "the partition is found", func() bool { return slices.Contains(leader.findings(), "partition") })
		mend()
		c.reportedHealthy()

		other.Kill()
		leader.finds("node_down", "queues_down", "majority_endangered", "queues_short_of_copies")
		master.PowerOff()
		leader.finds("no_majority", "node_down", "queues_down", "queues_unknown")
		time.Sleep(time.Minute)
		k, err := answer(leader, time.Second, admin.GetClusterVisibility, admin.None{})
		if err != nil || !k.Stale || k.Age < time.Minute || k.Age > 90*time.Second || len(k.Unreachable) != 1 {
			t.Errorf("a minute after its majority, the node says %+v, %v", k, err)
		}
		leader.Kill()
		leader.Start()
		time.Sleep(missed)
		if wrong := leader.denials([]*Node{master, other}); len(wrong) > 0 || leader.findings()[0] != "no_majority" {
			t.Errorf("restarted without a majority: %q, %v", wrong, leader.findings())
		}
		master.ensure()
		other.ensure()
		c.reportedHealthy()
	})
}

// A node that returns empty serves before it votes. Once a gate of another node opens, that one may even be killed.
func TestStagedGatesAwaitAVote(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) { // how long the vote takes depends on when the leader last looked
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := started(t, seed, 3)
				going, staying, emptied := c.roles() // the leader goes, since one that stays would still give the vote
				emptied.wipe()
				emptied.ensure()
				c.closely("the emptied node serves", func() bool {
					conn, err := emptied.Dial()
					return err == nil && conn.Close() == nil
				})
				c.closely("a gate opens", func() bool {
					mirrors, quorum := going.forbidsStop()
					return !mirrors || !quorum
				})
				going.Kill()
				c.await(outcomeTime, "the others decide without it", func() error { return setPolicy(staying, mirrored) })
			})
		})
	}
}

func TestStagedGates(t *testing.T) {
	t.Parallel()
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		expect := func(when string, mirrors, quorum bool) {
			t.Helper()
			if m, q := master.forbidsStop(); m != mirrors || q != quorum {
				t.Errorf("%s: the gate of mirrors is closed: %t; that of quorum queues: %t", when, m, q)
			}
		}
		master.seesInSync(2)
		expect("all is well", false, false)
		must(t, setPolicy(leader, `{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":3}`))
		expect("a confirm needs every copy", true, false)
		must(t, setPolicy(leader, mirrored))
		must(t, order(leader, admin.Drain, admin.None{}))
		must(t, order(other, admin.Drain, admin.None{}))
		expect("the others are in maintenance", true, true)
		must(t, order(leader, admin.Revive, admin.None{}))
		must(t, order(leader, admin.SuspendListeners, admin.None{}))
		expect("one other is in maintenance, and one does not listen", true, true)
		master.finds("node_maintenance", "node_suspended")
		must(t, order(leader, admin.ResumeListeners, admin.None{}))
		must(t, other.Stop())
		expect("another node has stopped, and would give up its vote", false, false)
		other.Start()
		master.seesInSync(2)
		other.PowerOff()
		time.Sleep(2500 * time.Millisecond)
		expect("another node is silent, and not yet declared down", true, true)
		time.Sleep(missed)
		expect("another node has crashed", true, true)
		must(t, master.Stop())
		if !strings.Contains(c.log.text(), "the cluster would be without its majority (1 of 3 voters up") {
			t.Error("the log does not say what the stop costs")
		}
	})
}

func TestStagedVacate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, followers, outside := slowQuorumQueue(t)
		leader, leaving := c.Nodes[0], []string{followers[0].Name(), followers[1].Name()}
		for _, node := range leaving {
			must(t, order(leader, admin.Vacate, admin.VacateRequest{Node: node, Leaving: leaving}))
		}
		if got, want := leader.complete("quorum"), []string{leader.Name(), outside[0].Name(), outside[1].Name()}; !slices.Equal(got, want) {
			t.Errorf("the complete copies are on %v, want %v", got, want)
		}
	})
}

// A successor that dies while it is filled has not taken anybody's place.
func TestStagedVacateWithoutSuccessor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, followers, outside := slowQuorumQueue(t)
		leader, vacancy := c.Nodes[0], admin.VacateRequest{Node: followers[0].Name()}
		vacated := make(chan error)
		go func() { vacated <- order(leader, admin.Vacate, vacancy) }()
		time.Sleep(time.Second)
		chosen := func(n *Node) bool {
			return slices.ContainsFunc(leader.ring("quorum").Members, func(m admin.RingMember) bool { return m.Node == n.Name() })
		}
		successor := outside[slices.IndexFunc(outside, chosen)]
		successor.Kill()
		if err := <-vacated; err == nil || !strings.Contains(err.Error(), "2 of 3 complete copies") {
			t.Errorf("without a successor: %v", err)
		}
		successor.Start()
		insist(leader, admin.Vacate, vacancy)
		if got := leader.complete("quorum"); len(got) != 3 || slices.Contains(got, vacancy.Node) {
			t.Errorf("the complete copies are on %v", got)
		}
	})
}

func TestStagedNewMemberDies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, followers, outside := slowQuorumQueue(t)
		member := func(n *Node) admin.MemberRequest {
			return admin.MemberRequest{VHost: "/", Name: "quorum", Type: "quorum", Node: n.Name()}
		}
		must(t, order(c.Nodes[0], admin.AddMember, member(outside[0])))
		deleted := make(chan error)
		go func() { deleted <- order(c.Nodes[0], admin.DeleteMember, member(followers[0])) }()
		time.Sleep(time.Second)
		outside[0].Kill()
		if err := <-deleted; admin.CodeOf(err) != admin.CodeUnsafe {
			t.Errorf("deleting a member whose successor has died: %v", err)
		}
	})
}

func TestStagedDeleteMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, followers, outside := slowQuorumQueue(t)
		leader := c.Nodes[0]
		member := func(n *Node, force bool) admin.MemberRequest {
			return admin.MemberRequest{VHost: "/", Name: "quorum", Type: "quorum", Node: n.Name(), Force: force}
		}
		must(t, order(leader, admin.AddMember, member(outside[0], false)))
		must(t, order(leader, admin.DeleteMember, member(followers[0], false)))
		if got := leader.complete("quorum"); len(got) != 3 {
			t.Errorf("a member was deleted while only %v had complete copies", got)
		}
		outside[0].Kill()
		time.Sleep(time.Second)
		if err := order(leader, admin.DeleteMember, member(followers[1], false)); admin.CodeOf(err) != admin.CodeUnsafe {
			t.Fatalf("deleting a member that the majority needs: %v", err)
		}
		must(t, order(leader, admin.DeleteMember, member(followers[1], true)))
		if _, ok := leader.confirms("quorum"); ok {
			t.Error("the queue confirms, so the refusal was needless")
		}
	})
}

func TestStagedForgetLastCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := started(t, 1, 3)
		stays, lost := c.Nodes[0], c.Nodes[2]
		lost.declareForecastQueue("unsynced")
		must(t, lost.Stop())
		if err := order(stays, admin.ForgetNode, admin.Removal{Name: lost.Name()}); admin.CodeOf(err) != admin.CodeUnsafe {
			t.Fatalf("forgetting the only complete copy: %v", err)
		}
		must(t, order(stays, admin.ForgetNode, admin.Removal{Name: lost.Name(), Force: true}))
	})
}

// An outdated mirror has more to offer than a last master that returns without its disk, whichever returns first.
func TestStagedEmptyMasterYields(t *testing.T) {
	t.Parallel()
	emptyMasterYields(t, false)
	emptyMasterYields(t, true)
}

// The first removal leaves the policy one node, which does not make the queue one that may go with its node.
func TestStagedForgetBothCopies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := started(t, 1, 5)
		stays, mirror, master := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		master.declareForecastQueue("single")
		must(t, setPolicy(stays, fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, mirror.Name(), master.Name())))
		must(t, mirror.Stop())
		must(t, master.Stop())
		insist(stays, admin.ForgetNode, admin.Removal{Name: mirror.Name()})
		if err := order(stays, admin.ForgetNode, admin.Removal{Name: master.Name()}); admin.CodeOf(err) != admin.CodeUnsafe {
			t.Errorf("forgetting the last copy: %v", err)
		}
	})
}

// TestForecasts ends one node after the other, each in a way that the seed chooses, until nothing serves. Clients then find
// no less than the forecast said, and every node reports what is missing. ENDINGS= is the number of seeds.
func TestForecasts(t *testing.T) {
	t.Parallel()
	for seed := range uint64(number("ENDINGS", 8)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { endNodes(t, seed) }) })
	}
}
