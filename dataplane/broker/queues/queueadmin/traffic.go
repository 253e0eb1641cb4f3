package queueadmin

import (
	"cmp"
	"context"
	"slices"

	"warren/metadata/state"
)

// A rebalancing evens out the numbers of masters, and has a choice of which masters to move. This file makes that choice so that the nodes
// which gain masters also gain their share of the traffic. A queue's rate is how many messages a second it accepts and delivers, and a
// node's load is the sum of the rates of its masters.

// traffic is how the messages of the rebalanced queues are spread over the nodes.
type traffic struct {
	rates map[uint64]float64 // by queue
	load  map[string]float64 // by node
	// inReach is, by node, the sum of the rates of the queues that had a copy there when they were counted.
	inReach map[string]float64
	average float64 // of the loads
}

func trafficOf(s spread, rates map[uint64]float64) traffic {
	t := traffic{rates: rates, load: map[string]float64{}, inReach: map[string]float64{}}
	for _, q := range s.queues {
		t.load[q.Master] += rates[q.ID]
		t.average += rates[q.ID] / float64(max(1, len(s.nodes)))
		for _, m := range q.Members {
			t.inReach[m.Node] += rates[q.ID]
		}
	}
	return t
}

// move updates the loads for a master that has moved.
func (t traffic) move(queue uint64, from, to string) {
	t.load[from] -= t.rates[queue]
	t.load[to] += t.rates[queue]
}

// placeBusy is like place, but moves only a busy master, from a node with more than the average load. It chooses the candidate with the
// least load, and only if the move brings the two loads closer together.
func (s spread) placeBusy(q *state.Queue, candidates ...string) string {
	t, rate := s.traffic, s.traffic.rates[q.ID]
	if rate < idleRate || t.load[q.Master] <= t.average {
		return ""
	}
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(node string) bool {
		return s.place(q, node) == "" || t.load[node] >= t.average || t.load[node]+rate >= t.load[q.Master]
	})
	if len(candidates) == 0 {
		return ""
	}
	return slices.MinFunc(candidates, func(a, b string) int { return cmp.Compare(t.load[a], t.load[b]) })
}

// moveBusyMasterToMirror moves the master of q to a synchronised mirror, if that evens out both the masters and the load.
func (m *Masters) moveBusyMasterToMirror(ctx context.Context, s spread, q *state.Queue) error {
	if to := s.placeBusy(q, synchronisedMirrors(q)...); to != "" {
		return m.transferUnlessDeleting(ctx, q, to)
	}
	return nil
}

// moveBusyMasterToNewNode is moveBusyMasterToMirror for nodes without a copy of q. Since the queue has to be copied, it considers only the
// nodes whose copies are not busy enough to give them the average load.
func (m *Masters) moveBusyMasterToNewNode(ctx context.Context, s spread, q *state.Queue) error {
	nodes := slices.DeleteFunc(s.newNodes(q), func(node string) bool { return s.traffic.inReach[node] >= s.traffic.average })
	return m.copyAndTransfer(ctx, s, q, s.placeBusy(q, nodes...))
}
