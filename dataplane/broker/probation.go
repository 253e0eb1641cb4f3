package broker

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// A node that is declared down again soon after its return would interrupt its clients and its queues at each flap of its links. So it is
// on probation: it returns only when its links have worked for a while (docs/design/network.md). It keeps its vote meanwhile. The probation
// doubles, from probationMin to probationMax, each time that the node is declared down within relapseWithin of its return.
const (
	relapseWithin = time.Minute
	probationMin  = 5 * time.Second
	probationMax  = time.Minute
	probationPoll = 250 * time.Millisecond
)

// probation is the state of the node's probation. It belongs to the goroutine that runs the node's incarnations.
type probation struct {
	declaredDown bool          // the last incarnation that was up was declared down
	returned     time.Time     // when the last probation ended
	length       time.Duration // how long the links must be steady; if 0, one test of them is enough
}

// noteDeclaredDown records that a running incarnation was declared down, and sets the length of the probation.
func (p *probation) noteDeclaredDown() {
	p.declaredDown = true
	if time.Since(p.returned) > relapseWithin {
		p.length = 0
	} else {
		p.length = min(max(2*p.length, probationMin), probationMax)
	}
}

// serveProbation waits until this node has heard the leader without a gap for long enough and its links lose no packets. It returns earlier
// if the cluster needs the node, or ctx ends.
func (n *Node) serveProbation(ctx context.Context) {
	p := &n.probation
	if !p.declaredDown {
		return
	}
	defer time.AfterFunc(probationMin/2, func() {
		n.log.Warn("this node was declared down; it returns when its links have been steady, or when it is needed")
	}).Stop()
	// steady is the time since which the leader has been reachable without a gap.
	for steady := time.Now(); !n.needed() && (time.Since(steady) < p.length || !n.linksAreSteady(ctx, n.links.ProbeLossFree)); {
		if !retry.Sleep(ctx, probationPoll) {
			return
		}
		if leader, _ := n.meta.Leader(); leader == "" || !n.detector.Reachable(leader) {
			steady = time.Now()
		}
	}
	p.declaredDown, p.returned = false, time.Now()
}

// linksAreSteady reports whether this node and the nodes whose links pass the trial form a majority. The nodes in without do not count. The
// result is also false while the failure detector finds that this node's own links lose too many packets.
func (n *Node) linksAreSteady(ctx context.Context, trial func(ctx context.Context, node string) bool, without ...string) bool {
	var nodes []*state.Node
	n.meta.View(func(s *state.State) { nodes = s.Nodes() })
	ctx, cancel := context.WithTimeout(ctx, n.links.Timeout(time.Second))
	defer cancel()
	var steady atomic.Int64
	var trials sync.WaitGroup
	for _, o := range nodes {
		trials.Go(func() {
			if o.Name != n.cfg.Node && !slices.Contains(without, o.Name) && trial(ctx, o.Name) {
				steady.Add(1)
			}
		})
	}
	trials.Wait()
	// Together with this node, half of the nodes (rounded down) are a majority.
	return int(steady.Load()) >= len(nodes)/2 && !n.detector.HasLossyLinks(n.cfg.Node)
}

// mayTakeMastersOf says whether this node may take the masters of a node whose links are lossy. It needs steady links to a majority in
// which no node has had lossy links lately. So nothing moves when all nodes have the same trouble.
func (n *Node) mayTakeMastersOf(ctx context.Context, lossy string) bool {
	distrusted := n.detector.RecentlyLossyNodes()
	eligible := !n.cfg.Witness && !slices.Contains(distrusted, n.cfg.Node)
	return eligible && n.linksAreSteady(ctx, n.links.ProbeLossFreeUnderLoad, append(distrusted, lossy)...)
}

// needed reports whether this node leads the metadata, or the cluster needs it.
func (n *Node) needed() (needed bool) {
	n.meta.View(func(s *state.State) { needed = clusterNeeds(s.Nodes(), s.Queues(), n.cfg.Node) })
	return needed || n.meta.IsLeader()
}

// clusterNeeds reports whether the cluster needs the nodes in without. It does if at least half of all nodes would be missing without them, or if
// a queue of which they are members is down or cannot confirm without them.
func clusterNeeds(nodes []*state.Node, queues []*state.Queue, without ...string) bool {
	missing := slices.DeleteFunc(slices.Clone(nodes), func(o *state.Node) bool { return o.Status.Up() && !slices.Contains(without, o.Name) })
	absent := func(m state.Member) bool {
		return slices.ContainsFunc(missing, func(o *state.Node) bool { return o.Name == m.Node })
	}
	theirs := func(m state.Member) bool { return slices.Contains(without, m.Node) }
	return 2*len(missing) >= len(nodes) || slices.ContainsFunc(queues, func(q *state.Queue) bool {
		return slices.ContainsFunc(q.Members, theirs) && (q.Status == state.QueueDown ||
			!q.HasMinCopies() && len(slices.DeleteFunc(slices.Clone(q.Members), absent)) < q.MinCopies())
	})
}
