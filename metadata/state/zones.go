package state

import (
	"cmp"
	"maps"
	"slices"

	"warren/metadata/placement"
)

// numSetZone is the number of SetZone; see command.go.
const numSetZone = 102

// SetZone records the zone (failure domain) of a node, or "" for none. The node proposes it when its configured zone differs from its
// record. The command moves no copies. It is refused with CodeNotFound for an unknown node.
type SetZone struct {
	Node string `msgpack:"n"`
	Zone string `msgpack:"z"`
}

func (*SetZone) number() uint16 { return numSetZone }

func (s *State) setZone(c *SetZone) Result {
	was, ok := tableGet(&s.nodes, c.Node)
	if !ok {
		return refused(CodeNotFound, KindNode, "", c.Node)
	}
	now := *was
	now.Zone = c.Zone
	s.putNode(&now)
	return Result{}
}

// zoneOf is the zone of a node; "" if it has none, or is unknown.
func (s *State) zoneOf(node string) string {
	if n, ok := tableGet(&s.nodes, node); ok {
		return n.Zone
	}
	return ""
}

// orderByZone sorts the members of a new queue, which all have the same JoinIndex, so that their ring passes through each zone only once.
func (s *State) orderByZone(q *Queue) {
	slices.SortFunc(q.Members, func(a, b Member) int {
		return cmp.Or(cmp.Compare(s.zoneOf(a.Node), s.zoneOf(b.Node)), cmp.Compare(a.Node, b.Node))
	})
}

// Placement is the cluster as package placement sees it.
func (s *State) Placement() []placement.Node { return s.placementNodes() }

// ZoneRebalanceMove applies placement.Misplaced to a running queue: it proposes the move of one mirror that spreads the copies over more zones.
func (q *Queue) ZoneRebalanceMove(nodes []placement.Node) (from, to string, ok bool) {
	if q.Status != QueueRunning {
		return "", "", false
	}
	return placement.Misplaced(q.placementRule(), q.Master, q.copies(), nodes)
}

// KeepsZones applies placement.KeepsZones to the queue: it reports whether a copy can move between the two nodes without worsening the
// spread over zones.
func (q *Queue) KeepsZones(from, to string, nodes []placement.Node) bool {
	return placement.KeepsZones(q.copies(), from, to, nodes)
}

// MirrorsToReorder applies placement.Reseat to the queue's view. Each message travels once round the ring, and a mirror that rejoins takes
// the last place. MirrorsToReorder returns the mirrors that should rejoin the ring so that the ring crosses fewer zone boundaries.
func (q *Queue) MirrorsToReorder(nodes []placement.Node) []string {
	var ring []string
	for _, m := range q.View() {
		ring = append(ring, m.Node)
	}
	return placement.Reseat(ring, q.Master, nodes)
}

// Zones are the zones that nodes name, sorted.
func (s *State) Zones() []string {
	zones := map[string]bool{}
	for _, n := range s.nodes.vals {
		zones[n.Zone] = true
	}
	delete(zones, "")
	return slices.Sorted(maps.Keys(zones))
}
