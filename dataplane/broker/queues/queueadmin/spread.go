package queueadmin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/mastership"
	"warren/metadata/placement"
	"warren/metadata/state"
)

// NodeMasters is how many masters of the rebalanced queues a node has.
type NodeMasters struct {
	Node    string
	Masters int
}

// recountInterval is how often a rebalancing counts the masters again, to include changes by others.
const recountInterval = time.Second

// ErrRebalancing means that this node is already rebalancing.
var ErrRebalancing = errors.New("a rebalancing is in progress on this node")

// Rebalance spreads the masters of the mirrored queues that match over the nodes that may have masters. It first spreads the queues' copies
// over the zones. It then moves masters away from each node that has more than the average: first busy ones, as far as that evens out the
// traffic (traffic.go), and then the least busy and smallest ones. In both rounds a master goes to a synchronised mirror if it can. Any
// remaining excess goes to nodes without a copy, which get a copy first (ha-mode exactly), so that newly added nodes get their share.
// Queues that are deleted or change meanwhile are skipped.
//
// It returns each node's final number of masters, by name, or nil if no queue matches. stayed has a sentence for each node that keeps
// masters which should have moved.
func (m *Masters) Rebalance(
	ctx context.Context, match func(*state.Queue) bool,
) (counts []NodeMasters, stayed map[string]string, _ error) {
	if !m.rebalancing.TryLock() {
		return nil, nil, ErrRebalancing
	}
	defer m.rebalancing.Unlock()
	m.Refresh(ctx)
	m.awaitReturningMirrors(ctx, match)
	queues, failed := m.spread(match).queues, map[uint64]error{}
	if len(queues) == 0 {
		return nil, nil, nil
	}
	var mu sync.Mutex
	sizes, rates := map[uint64]uint64{}, map[uint64]float64{}
	if _, err := m.Figures(ctx, queues, func(q *state.Queue, f info.Figures) error {
		mu.Lock()
		defer mu.Unlock()
		sizes[q.ID] = f.Messages
		if rate := f.MessageStats.Rate(handling...); rate >= idleRate {
			rates[q.ID] = rate
		}
		return nil
	}); err != nil {
		return nil, nil, err
	}
	// Among queues with the same rate, the smaller ones come first, since they are copied sooner.
	slices.SortStableFunc(queues, func(a, b *state.Queue) int { return cmp.Compare(sizes[a.ID], sizes[b.ID]) })
	idleFirst := slices.SortedStableFunc(slices.Values(queues), func(a, b *state.Queue) int { return cmp.Compare(rates[a.ID], rates[b.ID]) })
	busyFirst := slices.SortedStableFunc(slices.Values(queues), func(a, b *state.Queue) int { return cmp.Compare(rates[b.ID], rates[a.ID]) })
	count := func() spread {
		s := m.spread(match)
		s.traffic = trafficOf(s, rates)
		return s
	}
	repair := func(ctx context.Context, _ spread, q *state.Queue) error { return m.repairZones(ctx, q) }
	for _, round := range []struct {
		queues []*state.Queue
		step   func(context.Context, spread, *state.Queue) error
	}{
		{queues, repair},
		{busyFirst, m.moveBusyMasterToMirror},
		{busyFirst, m.moveBusyMasterToNewNode},
		{idleFirst, m.moveMasterToMirror},
		{idleFirst, m.moveMasterToNewNode},
	} {
		s, counted := count(), time.Now()
		for _, q := range round.queues {
			if ctx.Err() != nil {
				return nil, nil, ctx.Err()
			}
			now, known := m.record(q.ID)
			if !known || now.Epoch != q.Epoch {
				continue
			}
			if time.Since(counted) > recountInterval { // Counting all queues again for each queue would take hours in a large cluster.
				s, counted = count(), time.Now()
			}
			err := round.step(ctx, s, now)
			if after, known := m.record(q.ID); known {
				s.masters.Move(now.Master, after.Master)
				s.traffic.move(q.ID, now.Master, after.Master)
			}
			if err != nil {
				failed[q.ID] = err
				m.log.Warn("could not move a master while rebalancing", "queue", q.Name, "vhost", q.Vhost, "error", err)
			}
		}
	}
	s := m.spread(match)
	return s.counts(), s.stayed(failed, m.unavailableNodes()), nil
}

// moveMasterToMirror moves the master of q to a synchronised mirror, if that makes the numbers of masters more even.
func (m *Masters) moveMasterToMirror(ctx context.Context, s spread, q *state.Queue) error {
	if to := s.lessLoadedMirror(q); to != "" {
		return m.transferUnlessDeleting(ctx, q, to)
	}
	return nil
}

// moveMasterToNewNode moves the master of q to a node that has fewer masters than the average and no copy of q.
func (m *Masters) moveMasterToNewNode(ctx context.Context, s spread, q *state.Queue) error {
	return m.copyAndTransfer(ctx, s, q, s.place(q, s.newNodes(q)...))
}

// copyAndTransfer moves the master of q to one of spread.newNodes, or does nothing if to is "". That node first replaces one of the
// mirrors, which stays until the new copy is complete.
func (m *Masters) copyAndTransfer(ctx context.Context, s spread, q *state.Queue, to string) error {
	if to == "" {
		return nil
	}
	if err := m.checkSurvivesMove(ctx, q); err != nil {
		return err
	}
	err := m.moveMirror(ctx, q, s.mirrorReplacedBy(q, to), to)
	q, known := m.record(q.ID)
	if err != nil || !known {
		return err
	}
	return m.transferUnlessDeleting(ctx, q, to)
}

// spread counts the masters of the matching queues on the nodes that are neither silent nor stopping.
func (m *Masters) spread(match func(*state.Queue) bool) (s spread) {
	unavailableNodes := m.unavailableNodes()
	m.metadata.View(func(st *state.State) {
		nodes := slices.DeleteFunc(st.Nodes(), func(n *state.Node) bool { return slices.Contains(unavailableNodes, n.Name) })
		s = spreadOf(nodes, st.Queues(), match)
		s.zones = st.Placement()
	})
	return s
}

// spread is how the masters of some mirrored queues are spread over the nodes that may have any.
type spread struct {
	queues  []*state.Queue
	nodes   []string
	masters mastership.MasterCounts
	zones   []placement.Node
	traffic traffic // set only during a rebalancing
}

// spreadOf counts the masters of the running mirrored queues that match, on the nodes that may have masters.
func spreadOf(nodes []*state.Node, queues []*state.Queue, match func(*state.Queue) bool) (s spread) {
	for _, n := range nodes {
		if n.Status == state.NodeRunning && !n.Witness {
			s.nodes = append(s.nodes, n.Name)
		}
	}
	for _, q := range queues {
		if q.Status == state.QueueRunning && q.Mirrored() && match(q) {
			s.queues = append(s.queues, q)
		}
	}
	s.masters = mastership.CountMasters(s.nodes, s.queues)
	return s
}

// counts lists the nodes with their numbers of masters.
func (s spread) counts() (counts []NodeMasters) {
	for _, node := range s.nodes {
		counts = append(counts, NodeMasters{node, s.masters[node]})
	}
	return counts
}

// fairShare is the average number of masters, rounded up.
func (s spread) fairShare() int { return (len(s.queues) + len(s.nodes) - 1) / max(1, len(s.nodes)) }

// place returns the candidate to which the master of q should move, or "". A master moves only from a node above the average to a
// node below the average, since any other move would need a further one to reach an even spread.
func (s spread) place(q *state.Queue, candidates ...string) string {
	to := s.masters.Place(q.Master, candidates...)
	aboveAverage := s.masters[q.Master]*len(s.nodes) > len(s.queues)
	if q.Status != state.QueueRunning || !aboveAverage || s.masters[to] >= s.fairShare() {
		return ""
	}
	return to
}

// newNodes returns the nodes without a copy of q that could replace one of its mirrors.
func (s spread) newNodes(q *state.Queue) []string {
	if mode, _, _ := q.Effective.Placement(); mode != placement.ModeExactly {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.nodes), func(node string) bool {
		_, member := q.Member(node)
		return member || s.mirrorReplacedBy(q, node) == ""
	})
}

// mirrorReplacedBy returns the node of the mirror of q that would give its place to another node, or "". A temporary member cannot be
// replaced.
func (s spread) mirrorReplacedBy(q *state.Queue, node string) (mirror string) {
	for _, m := range q.Members {
		if m.State == state.MemberUp && m.Node != q.Master && !m.Temporary && q.KeepsZones(m.Node, node, s.zones) {
			mirror = m.Node
		}
	}
	return mirror
}

// lessLoadedMirror returns the node of the synchronised mirror to which the master of q should move, or "".
func (s spread) lessLoadedMirror(q *state.Queue) string {
	return s.place(q, synchronisedMirrors(q)...)
}

// synchronisedMirrors returns the nodes to which the master of q can move at once.
func synchronisedMirrors(q *state.Queue) []string {
	return mastership.Candidates(q, func(string) bool { return true })
}
