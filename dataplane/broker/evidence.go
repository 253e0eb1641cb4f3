package broker

import (
	"context"
	"time"

	"warren/dataplane/broker/queues/queuehost"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// judgedLinks implements detector.Links.
type judgedLinks struct{ n *Node }

// Work implements detector.Links.
func (l judgedLinks) Work() int64 { return l.n.links.Work() }

// Awaited implements detector.Links.
func (l judgedLinks) Awaited(lossy []string) []string {
	inc := l.n.current.Load()
	if inc == nil {
		return nil
	}
	return append(inc.queues.Awaited(), inc.proxies.AwaitedMasters(lossy, queuehost.Standstill)...)
}

// Quality implements detector.Links.
func (l judgedLinks) Quality(node string) (sound, lossy bool) { return l.n.links.Quality(node) }

// BetterWithout implements detector.Links. No unsynchronised mirror is promoted for a node that still answers. One that a
// queue needs returns at once, so it is taken out only to free the masters that it has.
func (l judgedLinks) BetterWithout(nodes []string) bool {
	c := forecast.Cluster{Voters: l.n.meta.Voters()}
	l.n.meta.View(func(s *state.State) {
		c.Nodes, c.Features, c.Queues = s.Nodes(), s.Features(), s.Queues()
	})
	frees := false
	var after []*state.Queue
	for _, f := range forecast.Of(c, forecast.Fail(nodes...)).Queues {
		if f.Moves() && f.Loses {
			return false
		}
		frees = frees || f.Moves()
		if !f.Deleted() {
			after = append(after, f.After)
		}
	}
	return frees || !needs(c.Nodes, after, nodes...)
}

// judgedDisk implements detector.Disk.
type judgedDisk struct{ n *Node }

// Failure implements detector.Disk.
func (d judgedDisk) Failure() string { return d.n.storage.Failure() }

// Stalled implements detector.Disk.
func (d judgedDisk) Stalled() time.Duration { return d.n.meta.Stalled() }

// Answers implements detector.Disk. A full disk answers, too, but one on which another call hangs does not.
func (d judgedDisk) Answers(ctx context.Context) bool {
	err := d.n.storage.Prove(ctx)
	return (err == nil || d.n.storage.NoRoom() != nil) && d.Stalled() < time.Second
}
