//go:build ci

package simulation

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// A paused node cannot give up its vote when it stops.
func TestStagedStopOfAPausedNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := started(t, 1, 4)
		leader, a, b := c.roles()
		a.declareForecastQueue("all")
		must(t, c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n != a && n != b && n != leader })].Stop())
		mend := c.cutBetween(leader, a)
		time.Sleep(20 * time.Second)
		outcome, err := answer(b, time.Minute, admin.Forecast, admin.Plan{Stop: []string{a.Name()}})
		must(t, err)
		if !outcome.NoMajority {
			t.Errorf("the stop of a paused voter costs only %q", outcome.Costs)
		}
		if found := b.findings(); !slices.Contains(found, "partition") || !slices.Contains(found, "queues_not_confirming") {
			t.Errorf("the findings are %v", found)
		}
		mend()
	})
}

// The links that exist hide that no new one can be made, as after a wrong change of the cookie or the firewall.
func TestStagedNoNewConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := started(t, 1, 3)
		leader, a, b := c.roles()
		c.reportedHealthy()
		between := func(from, to string) bool { return a.touches(from, to) && b.touches(from, to) }
		mend := c.paths(between, func(p *Path, on bool) { p.RefuseNew = on })
		leader.finds("no_new_links")
		for _, n := range c.Nodes {
			if !n.forbidsItsStop() {
				t.Errorf("%s may stop", n.Name())
			}
		}
		mend()
		leader.finds()
		if leader.forbidsItsStop() {
			t.Error("the leader of the mended cluster may not stop")
		}
	})
}

// All nodes of a list of peers start empty while the member that is in no list is down.
func TestStagedOldMemberCallsANewCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := started(t, 1, 4)
		listed, old := c.Nodes[:3], c.Nodes[3]
		old.PowerOff()
		for _, n := range listed {
			n.wipe()
			n.conf.Peers = n.conf.Peers[:3]
		}
		for _, n := range listed {
			n.ensure()
		}
		time.Sleep(10 * time.Second)
		listed[0].finds()
		old.ensure()
		for _, wait := range []time.Duration{10 * time.Second, time.Minute} {
			time.Sleep(wait)
			for _, n := range listed {
				if found := n.findings(); !slices.Equal(found, []string{"two_clusters"}) {
					t.Errorf("after %v %s finds %v", wait, n.Name(), found)
				}
			}
		}
		old.PowerOff()
		listed[0].finds()
	})
}

func TestStagedConnectionBehindABrokenLinkIsNotSaidToBeClosed(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, asked, far := c.roles()
		conn := far.Connect()
		var listed []info.Connection
		must(t, far.Ask(func(ctx context.Context, n admin.Node) (err error) {
			listed, err = admin.ListConnections.All(ctx, n, admin.None{})
			return err
		}))
		defer c.cutBetween(asked, far)()
		time.Sleep(10 * time.Second)
		err := asked.Ask(func(ctx context.Context, n admin.Node) error {
			_, err := admin.CloseConnections.Ask(ctx, n, admin.CloseQuery{PID: listed[0].PID})
			return err
		})
		if err == nil || conn.IsClosed() {
			t.Errorf("the answer is %v, and the connection is closed: %t", err, conn.IsClosed())
		}
	})
}

// One broken link among four nodes forbids the stop of a third, and the queues that hang are the ones reported.
func TestStagedOneBrokenLink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := started(t, 1, 4)
		leader, a, _ := c.roles()
		a.declareForecastQueue("all")
		c.Eventually(time.Minute, "the mirrors are complete", func() bool { return len(a.complete("all")) == 4 })
		for _, b := range c.Nodes {
			if b == a || b == leader {
				continue
			}
			third := c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n != a && n != b && n != leader })]
			mend := c.cutBetween(a, b)
			time.Sleep(10 * time.Second)
			if !third.forbidsItsStop() {
				t.Error("a third node may stop")
			}
			d, err := leader.channel().PublishWithDeferredConfirm("", "all", false, false, rabbit.Publishing{})
			must(t, err)
			time.Sleep(20 * time.Second)
			confirmed := d.Acked()
			_, queues, err := leader.view()
			must(t, err)
			found := leader.findings()
			if confirming(queues[0]) != confirmed || slices.Contains(found, "queues_not_confirming") == confirmed {
				t.Errorf("the queue confirms: %t; it is listed as %q, and the findings are %v", confirmed, queues[0].Confirms, found)
			}
			mend()
			c.reportedHealthy()
		}
	})
}
