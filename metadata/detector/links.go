package detector

import "time"

// Links is what the detector needs to know of the node's links, and of the work that they carry (docs/design/network.md).
type Links interface {
	// Quality says whether a node's link is direct and without losses, and whether it loses many packets.
	Quality(node string) (sound, lossy bool)
	// Work is about how many bytes all links have carried, probes aside.
	Work() int64
	// Awaited are the nodes for which clients wait in vain: the members of the rings of this node's masters, and those
	// of the lossy peers whose masters do not answer this node's publishers.
	Awaited(lossy []string) []string
	// BetterWithout says whether the queues gain if these nodes are declared down.
	BetterWithout(nodes []string) bool
}

// These are counted in ticks.
const (
	// lossyTicks leaves a lossy link the time to take a detour.
	lossyTicks = 2
	// outsideTicks is for a node whose links are broken in other ways. It is also the pause between two attempts.
	outsideTicks = 4
)

// noteOutsiders counts for how many ticks each node has been in no sound majority, and records which nodes limp. The count of a silent outsider is
// kept, because a link that flaps is silent half of the time. A node that limps at two ticks in a row is distrusted.
func (c *core) noteOutsiders(now time.Duration, voters []string) {
	before, limped := c.outside, c.limping
	c.outside, c.limping = map[string]int{}, map[string]bool{c.self: c.limps(now, voters)}
	for name, ticks := range before {
		if !c.fresh(now, name) {
			c.outside[name] = ticks
		}
	}
	for name, lossy := range c.outsiders(now, voters) {
		c.outside[name], c.limping[name] = before[name]+1, lossy
	}
	for name, limps := range c.limping {
		if limps && limped[name] { // a single tick may be chance
			c.distrust[name] = c.distrust[name].renewed(now)
		}
	}
}

// Limping says whether lossy links keep a node, which may be this one, out of every sound majority.
func (d *Detector) Limping(node string) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.limping[node]
}

// KeepsMirrors says whether this node's masters must blame no mirror for a ring that stands still.
func (d *Detector) KeepsMirrors() bool { return d.keepMirrors.Load() }
