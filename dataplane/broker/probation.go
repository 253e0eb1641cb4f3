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

// A node that is declared down again soon after its return would interrupt its clients and its queues at each flap of
// its links. So it returns only when they have worked for a while (docs/design/network.md). It keeps its vote meanwhile.
const (
	relapseWithin = time.Minute
	probationMin  = 5 * time.Second
	probationMax  = time.Minute
	probationPoll = 250 * time.Millisecond
)

// probation belongs to the goroutine that runs the incarnations.
type probation struct {
	deposed  bool          // the last incarnation that was up was declared down
	returned time.Time     // when the one after it was up
	length   time.Duration // 0: one trial of its links is enough
}

// noteDeposed takes the end of an incarnation that was declared down while it ran.
func (p *probation) noteDeposed() {
	p.deposed = true
	if time.Since(p.returned) > relapseWithin {
		p.length = 0
	} else {
		p.length = min(max(2*p.length, probationMin), probationMax)
	}
}

// serveProbation returns when this node has heard the leader without a gap for long enough and its links lose no
// packets, or when it is needed, or ctx ends.
func (n *Node) serveProbation(ctx context.Context) {
	p := &n.probation
	if !p.deposed {
		return
	}
	defer time.AfterFunc(probationMin/2, func() {
		n.log.Warn("this node was declared down; it returns when its links have been steady, or when it is needed")
	}).Stop()
	for steady := time.Now(); !n.needed() && (time.Since(steady) < p.length || !n.linksAreSteady(ctx, n.links.Steady)); {
		if !retry.Sleep(ctx, probationPoll) {
			return
		}
		if leader, _ := n.meta.Leader(); leader == "" || !n.detector.Reachable(leader) {
			steady = time.Now()
		}
	}
	p.deposed, p.returned = false, time.Now()
}

// linksAreSteady says whether this node and those whose links pass a trial are a majority without some nodes.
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
	return int(steady.Load()) >= len(nodes)/2 && !n.detector.Limping(n.cfg.Node)
}

// soundWithout says whether this node may take the masters of a node whose links are lossy. It needs steady links to a majority in
// which no node has had lossy links lately. So nothing moves when all nodes have the same trouble.
func (n *Node) soundWithout(ctx context.Context, lossy string) bool {
	distrusted := n.detector.Distrusted()
	eligible := !n.cfg.Witness && !slices.Contains(distrusted, n.cfg.Node)
	return eligible && n.linksAreSteady(ctx, n.links.SteadyUnderLoad, append(distrusted, lossy)...)
}

// needed says whether this node leads, or the cluster needs it.
func (n *Node) needed() (needed bool) {
	n.meta.View(func(s *state.State) { needed = needs(s.Nodes(), s.Queues(), n.cfg.Node) })
	return needed || n.meta.IsLeader()
}

// needs says whether half of the nodes are missing without some, or one of their queues cannot confirm without them.
func needs(nodes []*state.Node, queues []*state.Queue, without ...string) bool {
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
