package mirror

import (
	"testing"

	"warren/dataplane/queue"
)

func (g *rig) statsKeeper() queue.ConsumerStatsKeeper {
	return g.rep.Backing().(queue.ConsumerStatsKeeper)
}

func TestHowLongConsumersTakeOutlivesTheMaster(t *testing.T) {
	stats := queue.ConsumerStats{HadRegularConsumers: true, Typical: 20, Longest: 900}
	for _, joinsLater := range []bool{true, false} {
		p := alone(t, 1)
		if !joinsLater {
			p.join(SyncPolicy{}, nil)
		}
		p.a.statsKeeper().KeepConsumerStats(stats)
		p.a.flush()
		if joinsLater {
			p.join(SyncPolicy{}, nil)
		}
		p.a.flush()
		p.ring()
		sent := len(p.a.sent)
		if p.a.flush(); len(p.a.sent) > sent {
			t.Error("statistics that have not changed are sent again")
		}
		for name, g := range map[string]*rig{"master": p.a.reopen(member3("a", 2, 12)), "mirror": p.b.reopen(member3("b", 3, 13))} {
			if got := g.statsKeeper().ConsumerStats(); got != stats {
				t.Errorf("joins later: %t: the %s's disk has %+v", joinsLater, name, got)
			}
		}
	}
}
