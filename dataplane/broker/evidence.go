package broker

import (
	"context"
	"time"

	"warren/dataplane/broker/queues/queuehost"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// The failure detector also acts on nodes that still answer but hold up the cluster, because their links lose packets or their disk hangs.
// This file gives the detector the facts for those decisions.

// linkEvidence implements detector.Links. It gives the failure detector the evidence about this node's links to other nodes.
type linkEvidence struct{ n *Node }

// PayloadBytes implements detector.Links.
func (l linkEvidence) PayloadBytes() int64 { return l.n.links.PayloadBytes() }

// AwaitedNodes implements detector.Links. It returns the nodes for which clients are waiting without progress: the members of this node's
// stalled queues, and the nodes in lossy whose masters do not answer this node's publishers.
func (l linkEvidence) AwaitedNodes(lossy []string) []string {
	inc := l.n.current.Load()
	if inc == nil {
		return nil
	}
	return append(inc.queues.AwaitedNodes(), inc.proxies.AwaitedMasters(lossy, queuehost.StallThreshold)...)
}

// Quality implements detector.Links.
func (l linkEvidence) Quality(node string) (sound, lossy bool) { return l.n.links.Quality(node) }

// BetterWithout implements detector.Links. It reports whether the queues would gain if these nodes, which still answer, were declared down.
//
// The answer is no if an unsynchronised mirror would be promoted, because that would lose messages which are still reachable. Otherwise the
// answer is yes if a master would move away from the nodes, or if the cluster does not need them. A node that the cluster needs skips its
// probation and returns at once, so declaring it down achieves nothing unless masters move.
func (l linkEvidence) BetterWithout(nodes []string) bool {
	c := forecast.Cluster{Voters: l.n.meta.Voters()}
	l.n.meta.View(func(s *state.State) {
		c.Nodes, c.Features, c.Queues = s.Nodes(), s.Features(), s.Queues()
	})
	frees := false // some master would move away from the nodes
	var after []*state.Queue
	for _, f := range forecast.Simulate(c, forecast.Fail(nodes...)).Queues {
		if f.ChangesMaster() && f.LosesMessages { // an unsynchronised mirror would be promoted
			return false
		}
		frees = frees || f.ChangesMaster()
		if !f.Deleted() {
			after = append(after, f.After)
		}
	}
	return frees || !clusterNeeds(c.Nodes, after, nodes...)
}

// diskEvidence implements detector.Disk. It gives the failure detector the evidence about this node's disk.
type diskEvidence struct{ n *Node }

// Failure implements detector.Disk.
func (d diskEvidence) Failure() string { return d.n.storage.Failure() }

// Stalled implements detector.Disk.
func (d diskEvidence) Stalled() time.Duration { return d.n.meta.Stalled() }

// ProbeWrite implements detector.Disk. It makes a test write. A full disk counts as answering, but a disk on which another call hangs does
// not.
func (d diskEvidence) ProbeWrite(ctx context.Context) bool {
	err := d.n.storage.Probe(ctx)
	return (err == nil || d.n.storage.NoRoom() != nil) && d.Stalled() < time.Second
}
