package queueadmin

import (
	"cmp"
	"slices"

	"warren/dataplane/broker/queues/mastership"
	"warren/metadata/placement"
	"warren/metadata/state"
)

const (
	// Masters are moved because of load only when one node's load is a quarter above another's, and higher by at least minRateGap messages
	// per second.
	rateTolerance = 1.25
	minRateGap    = 50
	// A queue with a lower rate than idleRate counts as idle, and may be moved just to even out the numbers of masters.
	idleRate = 1
)

// step is one change of the automatic rebalancing. If only to is set, the master moves to that node. If from is set too, the mirror on from
// moves there. If neither is set, the queue's copies are spread over the zones again.
type step struct {
	q        *state.Queue
	from, to string
}

// planner chooses the steps of a rebalancing, and updates its counts as if each step were done. It does no I/O.
type planner struct {
	nodes  []placement.Node
	queues []*state.Queue     // the queues that may move and have no step yet
	rates  map[uint64]float64 // messages per second

	load    map[string]float64 // messages per second of each node's masters
	masters mastership.MasterCounts
	copies  map[string]int
	steps   []step
	most    int // the largest number of steps
}

// plan returns up to most steps towards an even spread, and at most one for each queue. It repairs zones first, and then evens out the
// masters' load, the number of masters, and the number of copies. Only mirrored queues whose copies are all synchronised get a step, the
// busiest first, and none for which stays is true.
func plan(nodes []placement.Node, queues []*state.Queue, rates map[uint64]float64, stays func(*state.Queue) bool, most int) []step {
	p := planner{nodes: nodes, rates: rates, load: map[string]float64{}, masters: mastership.MasterCounts{}, copies: map[string]int{}, most: most}
	for _, n := range nodes {
		p.masters[n.Name], p.copies[n.Name] = n.Masters, n.Replicas
	}
	for _, q := range queues {
		p.load[q.Master] += rates[q.ID]
		if q.Mirrored() && complete(q) && !stays(q) {
			p.queues = append(p.queues, q)
		}
	}
	slices.SortStableFunc(p.queues, func(a, b *state.Queue) int { return cmp.Compare(rates[b.ID], rates[a.ID]) })
	for _, choose := range []func(*state.Queue) (step, bool){p.zoneRepairStep, p.loadStep, p.masterCountStep, p.copyCountStep} {
		p.queues = slices.DeleteFunc(p.queues, func(q *state.Queue) bool {
			if len(p.steps) == p.most {
				return false
			}
			s, ok := choose(q)
			if ok {
				p.steps = append(p.steps, s)
			}
			return ok
		})
	}
	return p.steps
}

// zoneRepairStep chooses a repair for a queue whose copies are badly spread over the zones, or whose ring crosses more zone boundaries than
// it must. MirrorsToReorder names the mirrors that would have to leave the ring and rejoin it, so the queue must have enough synchronised copies
// without the first of them.
func (p *planner) zoneRepairStep(q *state.Queue) (step, bool) {
	_, _, misplaced := q.ZoneRebalanceMove(p.nodes)
	mirrors := q.MirrorsToReorder(p.nodes)
	return step{q: q}, misplaced || len(mirrors) > 0 && q.CanSpare(mirrors[0])
}

// loadStep moves a master if that brings the loads of two nodes clearly closer together, so that the same rates never move it back.
func (p *planner) loadStep(q *state.Queue) (step, bool) {
	nodes := candidates(q)
	if len(nodes) == 0 {
		return step{}, false
	}
	to := slices.MinFunc(nodes, func(a, b string) int { return cmp.Compare(p.load[a], p.load[b]) })
	rate, gap := p.rates[q.ID], p.load[q.Master]-p.load[to]
	// A move changes the gap by twice the queue's rate. So a rate of at most three quarters of the gap leaves at most half of the gap if
	// the loads cross.
	if rate < idleRate || gap < minRateGap || p.load[q.Master] < rateTolerance*p.load[to] || rate > gap*3/4 {
		return step{}, false
	}
	return p.moveMaster(q, to), true
}

// masterCountStep moves a master to a node that has at least two masters fewer. A queue that is not idle moves only if its new node
// then has no more load than its old one.
func (p *planner) masterCountStep(q *state.Queue) (step, bool) {
	to := p.masters.Place(q.Master, candidates(q)...)
	rate := p.rates[q.ID]
	overloads := rate >= idleRate && p.load[to]+rate > p.load[q.Master]-rate
	if to == "" || overloads {
		return step{}, false
	}
	return p.moveMaster(q, to), true
}

// moveMaster returns the step that moves the master of q, and counts its load and its master at the new node.
func (p *planner) moveMaster(q *state.Queue, to string) step {
	p.load[q.Master] -= p.rates[q.ID]
	p.load[to] += p.rates[q.ID]
	p.masters.Move(q.Master, to)
	return step{q: q, to: to}
}

// copyCountStep moves a mirror to a node with fewer copies, where the policy leaves the choice of nodes to the cluster. Operators choose
// the members of quorum queues themselves.
func (p *planner) copyCountStep(q *state.Queue) (step, bool) {
	if mode, _, _ := q.Effective.Placement(); mode != placement.ModeExactly || q.Type.ByMajority() {
		return step{}, false
	}
	best, gap := step{q: q}, 1 // a move helps only if the counts differ by more than one
	for _, n := range p.nodes {
		if _, has := q.Member(n.Name); has || n.Witness {
			continue
		}
		for _, m := range q.Members {
			if d := p.copies[m.Node] - p.copies[n.Name]; m.Node != q.Master && d > gap && q.KeepsZones(m.Node, n.Name, p.nodes) {
				best.from, best.to, gap = m.Node, n.Name, d
			}
		}
	}
	if best.to == "" {
		return step{}, false
	}
	p.copies[best.from]--
	p.copies[best.to]++
	return best, true
}

// candidates returns the nodes of the synchronised mirrors of q that the policy allows as master.
func candidates(q *state.Queue) []string {
	return mastership.Candidates(q, func(node string) bool { return allowsMaster(q, node) })
}

// allowsMaster reports whether the policy of q lets its master be on a node. A client-local policy allows no move, because it wants the
// master to stay with its client.
func allowsMaster(q *state.Queue, node string) bool {
	ha := q.Effective.HA()
	return ha.Locator != placement.ClientLocal && (ha.Mode != placement.ModeNodes || slices.Contains(ha.Nodes, node))
}
