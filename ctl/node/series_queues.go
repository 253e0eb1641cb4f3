package node

import (
	"slices"

	"warren/ctl/admin"
	"warren/ctl/series"
	"warren/dataplane/info"
	"warren/metadata/state"
)

// A cluster with many queues samples its idle ones less often: one round more lies between two samples for each queuesPerRound queues, up
// to maxSkippedRounds.
const (
	queuesPerRound   = 4000
	maxSkippedRounds = 23
)

// addSample notes the figures of one object.
type addSample func(kind, vhost, name string, m info.Messages, figures ...int64)

// queueSampler knows which queues have to be sampled in the next round.
type queueSampler struct {
	skip   int                 // rounds until all queues are sampled again
	active []*state.Queue      // those with traffic, when all were sampled last
	idle   map[string][2]int64 // the lengths of the others, by virtual host
}

// recordQueues notes the queues whose masters are here, and returns how many messages each virtual host has in them: ready and
// unacknowledged. all is false if idle queues were left out.
func (a *adapter) recordQueues(now int64, p *queueSampler, add addSample) (lengths map[string][2]int64, all bool) {
	lengths = map[string][2]int64{}
	if !a.n.Up() {
		*p = queueSampler{}
		return lengths, true
	}
	here := p.active
	if all = p.skip == 0; all {
		var total int
		here, total = a.mastersHere(now)
		*p = queueSampler{skip: min(total/queuesPerRound, maxSkippedRounds), idle: map[string][2]int64{}}
	} else {
		p.skip--
	}
	for vhost, l := range p.idle {
		lengths[vhost] = l
	}
	_, _ = a.n.Masters.Figures(a.web.ctx, here, func(q *state.Queue, f info.Figures) error { // what does not answer has no sample
		if !f.Known {
			return nil
		}
		ready, unacknowledged := int64(f.MessagesReady), int64(f.MessagesUnacknowledged)
		count := func(in map[string][2]int64) {
			in[q.Vhost] = [2]int64{in[q.Vhost][0] + ready, in[q.Vhost][1] + unacknowledged}
		}
		add(admin.SeriesQueue, q.Vhost, q.Name, f.MessageStats, ready, unacknowledged)
		switch count(lengths); {
		case !all:
		case slices.ContainsFunc(f.MessageStats.Rates, func(rate float64) bool { return rate > 0 }):
			p.active = append(p.active, q)
		default:
			count(p.idle)
		}
		return nil
	})
	return lengths, all
}

// mastersHere returns the queues whose masters are on this node, and notes that the others are elsewhere.
func (a *adapter) mastersHere(now int64) (here []*state.Queue, total int) {
	var queues []*state.Queue
	a.n.View(func(s *state.State) { queues = s.Queues() })
	for _, q := range queues {
		if q.Master == a.cfg.Node && q.Status == state.QueueRunning {
			here = append(here, q)
		} else {
			a.web.series.Leave(now, series.Key{Kind: admin.SeriesQueue, VHost: q.Vhost, Name: q.Name}, 2)
		}
	}
	return here, len(queues)
}
