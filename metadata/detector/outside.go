package detector

import (
	"maps"
	"slices"
	"time"

	"warren/metadata/state"
)

// A node whose links lose many packets is heard often enough to stay up, and holds up all that it takes part in. So
// the nodes tell each other how their links are, and settle on a majority whose links are sound (docs/design/network.md).

// Links is what that needs of the node.
type Links interface {
	// Judged says whether all nodes tell how their links are.
	Judged() bool
	// Quality says whether a node's link is direct and without losses, and whether it loses many packets.
	Quality(node string) (sound, lossy bool)
	// BetterWithout says whether the queues gain if these nodes are declared down.
	BetterWithout(nodes []string) bool
}

// These are counted in ticks.
const (
	// lossyTicks leaves a lossy link the time to take a detour.
	lossyTicks = 2
	// outsideTicks is for a leader whose links are broken in other ways. It is also the pause between two attempts.
	outsideTicks = 4
)

// outside is for how many ticks each node has been in no sound majority. Only Run's goroutine uses it.
type outside struct {
	ticks map[string]int
	pause int
}

// judgeLinks replaces a leader that is in no sound majority. On the leader, it returns the nodes to be declared down.
func (d *Detector) judgeLinks(now time.Duration, voters []string, leader string) []state.DownNode {
	if d.cfg.Links == nil || !d.cfg.Links.Judged() {
		return nil
	}
	o, lossy := &d.outside, d.outsiders(now, voters)
	ticks := map[string]int{}
	var limping []string
	for _, name := range slices.Sorted(maps.Keys(lossy)) {
		ticks[name] = o.ticks[name] + 1
		if lossy[name] && ticks[name] >= lossyTicks {
			limping = append(limping, name)
		}
	}
	o.ticks, o.pause = ticks, max(0, o.pause-1)
	switch {
	case o.pause > 0:
	case leader == d.cfg.Self:
		return d.takeOut(limping)
	case slices.Contains(limping, leader) || ticks[leader] >= outsideTicks:
		d.log.Warn("the metadata leader has no sound links to a majority", "peer", leader)
		d.cfg.Raft.ElectNow(leader)
		ticks[leader] = 0
	}
	return nil
}

func (d *Detector) outsiders(now time.Duration, voters []string) map[string]bool {
	d.mu.RLock()
	peers := slices.Clone(d.core.order)
	d.mu.RUnlock()
	sound, lossy := map[string]bool{}, map[string]bool{}
	for _, name := range peers {
		sound[name], lossy[name] = d.cfg.Links.Quality(name)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.core.noteLinks(now, sound, lossy)
	outside := d.core.outsiders(now, voters)
	d.limping = map[string]bool{d.cfg.Self: d.core.limps(now, voters)}
	maps.Copy(d.limping, outside)
	return outside
}

// Limping says whether lossy links keep a node, which may be this one, out of every sound majority.
func (d *Detector) Limping(node string) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.limping[node]
}

func (d *Detector) takeOut(limping []string) (down []state.DownNode) {
	var names []string
	for _, name := range limping {
		if incarnation := d.current(state.Place{Node: name}); incarnation != 0 {
			names, down = append(names, name), append(down, d.down(state.Place{Node: name, Incarnation: incarnation}))
		}
	}
	if len(down) == 0 {
		return nil
	}
	if !d.cfg.Links.BetterWithout(names) {
		d.outside.pause = outsideTicks
		return nil
	}
	d.log.Warn("the links of these nodes lose too many packets; the cluster goes on without them", "nodes", names)
	return down
}
