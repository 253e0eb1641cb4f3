package detector

import "time"

// Links is what the detector needs to know of the node's links, and of the work that they carry (docs/design/network.md).
type Links interface {
	// Quality reports whether the link to a node is sound (direct and without packet loss), and whether it is lossy (loses many packets).
	Quality(node string) (sound, lossy bool)
	// PayloadBytes returns roughly how many bytes all links have carried, not counting probes.
	PayloadBytes() int64
	// AwaitedNodes returns the nodes for which clients are waiting without progress: the members of stuck rings of this node's masters, and
	// those peers in lossy whose masters do not answer this node's publishers.
	AwaitedNodes(lossy []string) []string
	// BetterWithout says whether the queues gain if these nodes are declared down.
	BetterWithout(nodes []string) bool
}

// A sound majority is a majority of the voters with sound links to each other. These constants say for how many ticks (heartbeat intervals)
// a node must be in no sound majority before the detector acts.
const (
	// lossyTicks applies to a node with lossy links. It leaves a link the time to find a detour.
	lossyTicks = 2
	// outsideTicks applies to a node whose links are broken in other ways. It is also the pause between two forced elections, and between
	// two calls of Links.BetterWithout.
	outsideTicks = 4
)

// noteOutsiders counts for how many ticks each node has been in no sound majority, and records which nodes limp, which means that lossy
// links are the cause. The count of a silent node is kept, because a link that flaps is silent half of the time. A node that limps at two
// ticks in a row is distrusted: it gets no masters for a while.
func (c *core) noteOutsiders(now time.Duration, voters []string) {
	before, limped := c.ticksOutsideMajority, c.lossyOutsiders
	c.ticksOutsideMajority, c.lossyOutsiders = map[string]int{}, map[string]bool{c.self: c.limps(now, voters)}
	for name, ticks := range before {
		if !c.heardRecently(now, name) {
			c.ticksOutsideMajority[name] = ticks
		}
	}
	for name, lossy := range c.outsiders(now, voters) {
		c.ticksOutsideMajority[name], c.lossyOutsiders[name] = before[name]+1, lossy
	}
	for name, limps := range c.lossyOutsiders {
		if limps && limped[name] { // a single tick may be chance
			c.distrust[name] = c.distrust[name].renewed(now)
		}
	}
}

// HasLossyLinks says whether lossy links keep a node, which may be this one, out of every sound majority.
func (d *Detector) HasLossyLinks(node string) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.lossyOutsiders[node]
}

// KeepsMirrors reports whether this node's masters must not drop a mirror when a ring makes no progress, because the fault may be this
// node's or the whole cluster's.
func (d *Detector) KeepsMirrors() bool { return d.keepMirrors.Load() }
