package broker

import (
	"strings"
	"testing"
	"time"
)

// joinedByHand is a cluster with a queue "ha", of which the last node has just lost its disk and has no list of peers.
func joinedByHand(t *testing.T, count int, test func(t *testing.T, n []*member, lost *member)) {
	t.Helper()
	inCluster(t, count, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha", nil).publish("ha", "kept")
		n[0].awaitMirrors("ha", count-1)
		lost := n[count-1]
		heal := lost.cutOff() // so that it says no farewell
		stopAll(lost)
		heal()
		lost.format()
		lost.config.Peers = nil
		test(t, n, lost)
	})
}

// aloneFirst starts a node where its cluster cannot call it, lets clients use it, and ends the partition.
func aloneFirst(m *member, use func()) {
	heal := m.cutOff()
	startAll(m)
	use()
	heal()
}

func TestUnusedClusterIsAbandoned(t *testing.T) {
	joinedByHand(t, 3, func(t *testing.T, _ []*member, c *member) {
		aloneFirst(c, func() {})
		check(t, next(t, c.ended))
		if c.Next() != NextNode || c.data.Identity().Cluster != "" {
			t.Fatalf("next is %v, with %+v", c.Next(), c.data.Identity())
		}
		files := c.disk
		c.format() // this computer keeps the metadata apart from its files
		c.disk = files
		startAll(c)
		c.client().empties("ha", "kept")
	})
}

func TestUsedClusterIsKeptAndServesNobody(t *testing.T) {
	joinedByHand(t, 3, func(t *testing.T, n []*member, c *member) {
		var early *client
		aloneFirst(c, func() {
			early = c.client().declare("early", nil)
			early.publish("early", "confirmed")
		})
		next(t, early.closed)
		refuses := func() {
			t.Helper()
			if _, err := c.logIn("guest", "/"); err == nil || !strings.Contains(c.Paused(), "forget_cluster_node rabbit@c") {
				t.Fatalf("login: %v; paused: %q", err, c.Paused())
			}
		}
		refuses()

		stopAll(c)
		heal := c.cutOff()
		c.launch()
		for range 200 { // it remembers the call
			refuses()
			time.Sleep(50 * time.Millisecond)
		}
		heal()

		check(t, n[0].Maintenance.Forget(t.Context(), c.config.Node))
		until(t, "c serves", c.Ready)
		c.client().empties("early", "confirmed")
	})
}

// frozenClock is a computer whose clock always shows the same second.
type frozenClock struct {
	*computer
	at time.Time
}

func (c frozenClock) Now() time.Time { return c.at }

// The others must not take the empty node for its predecessor, not even for a moment.
func TestEmptyNodeNeverLinksAsItsPredecessor(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[2]
		before := c.data.Identity().Incarnation
		stopAll(c)
		c.format()
		c.config.Machine = frozenClock{c.computer, time.Unix(int64(before), 0)}
		for c.launch(); !c.Ready(); time.Sleep(time.Millisecond) {
			if linked, _ := n[0].links.Peer(c.config.Node); linked.ID.Incarnation == before || c.Uptime() > time.Minute {
				t.Fatalf("after %v it is linked as %v; its predecessor was %d", c.Uptime(), linked.ID, before)
			}
		}
		if c.data.Before() != 0 {
			t.Errorf("it vouches for the end of incarnation %d, which ran on another disk", c.data.Before())
		}
	})
}
