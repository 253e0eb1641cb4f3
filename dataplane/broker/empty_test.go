package broker

import (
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
		heal := lost.cutOff() // so that it cannot announce its end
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
		if c.data.PreviousIncarnation() != 0 {
			t.Errorf("it vouches for the end of incarnation %d, which ran on another disk", c.data.PreviousIncarnation())
		}
	})
}
