package queueadmin

import (
	"log/slog"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

// withStandIn returns a cluster of four nodes with one queue. Its master is on this node, its mirror b is away, and c or d stands in.
func withStandIn(t *testing.T) (*Masters, *cluster, *state.Queue) {
	c := &cluster{Metadata: brokertest.NewMetadata(t, "b", "c", "d"), t: t, holds: map[string]int{brokertest.Self: 1}, fills: true}
	c.SetPolicy("^q", `{"ha-mode":"exactly","ha-params":2}`)
	q := c.StandIn(c.Declare("q", brokertest.Self, "b").ID)
	return New(brokertest.Self, slog.New(slog.DiscardHandler), c, c, c, nil), c, q
}

func TestRebalancingNeitherAwaitsNorMovesAStandIn(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c, q := withStandIn(t)
		c.Declare("single", brokertest.Self)
		began := time.Now()
		if _, _, err := m.Rebalance(t.Context(), all); err != nil || time.Since(began) >= returnTimeout {
			t.Errorf("the rebalancing took %s: %v", time.Since(began), err)
		}
		if now := c.Queue(q.ID); now.ViewVersion != q.ViewVersion || len(now.Members) != 3 {
			t.Errorf("the members are now %+v", now.Members)
		}
	})
}

func TestVacatingGivesAStandInNoSuccessor(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c, q := withStandIn(t)
		standIn, _ := q.Mirrors()
		if err := m.Vacate(t.Context(), standIn[0], nil); err != nil {
			t.Fatal(err)
		}
		c.expect()
		if now := c.Queue(q.ID); len(now.Members) != 3 {
			t.Errorf("the members are now %+v", now.Members)
		}
	})
}
