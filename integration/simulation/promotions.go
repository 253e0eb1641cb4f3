package simulation

import (
	"warren/metadata/state"
)

// promotions is what the metadata show of one queue's promotions of unsynchronised copies. The checks need that to tell the ordinary
// promotion, after which no acknowledged message returns and no loss stays reported, from the cases that exceptions.go lets pass.
type promotions struct {
	epoch uint64 // of the last promotion
	// repeated says that a copy was promoted while the queue still had the holders of an earlier promotion.
	repeated bool
}

// observeQueue takes a change of the queue's record.
func (p *promotions) observeQueue(old, now *state.Queue) {
	if old == nil || masterOf(now) == "" || now.Epoch == old.Epoch || now.LastLossEpoch != now.Epoch {
		return
	}
	p.epoch = now.Epoch
	p.repeated = p.repeated || len(holdersOf(old)) > 0
}

// holdersOf returns the nodes whose copies may hold messages that the queue lacks.
func holdersOf(q *state.Queue) (nodes []string) {
	for _, m := range q.Members {
		if m.Holder {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}
