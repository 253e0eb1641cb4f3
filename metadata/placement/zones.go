package placement

import (
	"cmp"
	"slices"
)

// Zones are groups of nodes that may fail together. Nodes without a zone count as one zone, so nothing here has an effect in a cluster
// that names none.

func zoneOf(node string, nodes []Node) string {
	for _, n := range nodes {
		if n.Name == node {
			return n.Zone
		}
	}
	return ""
}

// inZone counts the holders that are in a zone.
func inZone(zone string, holders []string, nodes []Node) (n int) {
	for _, h := range holders {
		if zoneOf(h, nodes) == zone {
			n++
		}
	}
	return n
}

// holders are the nodes of the copies that stay. Those that are away count only if away is set and nobody stands in for them.
func holders(copies []Copy, away bool) (names []string) {
	for _, c := range copies {
		replaced := slices.ContainsFunc(copies, func(o Copy) bool { return o.StandInFor == c.Node })
		if !c.Leaving && (!c.Away || away && !replaced) {
			names = append(names, c.Node)
		}
	}
	return names
}

// next chooses among fit the node for another copy: in the zone that has the fewest of the holders, the node with the fewest replicas.
func next(fit []Node, holders []string, nodes []Node) string {
	return slices.MinFunc(fit, func(a, b Node) int {
		return cmp.Or(cmp.Compare(inZone(a.Zone, holders, nodes), inZone(b.Zone, holders, nodes)),
			cmp.Compare(a.Replicas, b.Replicas), cmp.Compare(a.Name, b.Name))
	}).Name
}

// Misplaced names a mirror that should give its place to a node in another zone, because its own zone has at least two copies more
// (ModeExactly). ok is false if the copies are spread as well as they can be.
func Misplaced(rule Rule, master string, copies []Copy, nodes []Node) (from, to string, ok bool) {
	to, ok = StandIn(copies, nodes)
	if !ok || rule.Mode != ModeExactly {
		return "", "", false
	}
	all := holders(copies, true)
	most := inZone(zoneOf(to, nodes), all, nodes) + 1
	for _, c := range copies {
		if n := inZone(zoneOf(c.Node, nodes), all, nodes); c.InView && !c.Leaving && c.Node != master && n > most {
			from, most = c.Node, n
		}
	}
	return from, to, from != ""
}

// KeepsZones says whether the copies are spread over the zones at least as well if the one on from goes to another node.
func KeepsZones(copies []Copy, from, to string, nodes []Node) bool {
	all, left, entered := holders(copies, true), zoneOf(from, nodes), zoneOf(to, nodes)
	return left == entered || inZone(entered, all, nodes) < inZone(left, all, nodes)
}

// Reseat names the mirrors that have to leave a ring and enter it again, in that order, so that it visits each zone once; none if it does.
// ring are the members in their order. Who enters comes last, and the master cannot leave.
func Reseat(ring []string, master string, nodes []Node) (mirrors []string) {
	crossings, zones := 0, map[string]bool{}
	for i, node := range ring {
		zones[zoneOf(node, nodes)] = true
		if zoneOf(node, nodes) != zoneOf(ring[(i+1)%len(ring)], nodes) {
			crossings++
		}
	}
	if crossings <= len(zones) {
		return nil
	}
	home := zoneOf(master, nodes)
	mirrors = slices.DeleteFunc(slices.Clone(ring), func(node string) bool { return zoneOf(node, nodes) == home })
	slices.SortStableFunc(mirrors, func(a, b string) int { return cmp.Compare(zoneOf(a, nodes), zoneOf(b, nodes)) })
	return mirrors
}

// Candidates are the nodes that should get a vote, the best first: those that are up and have none, by the voters that their zones have.
// When all seats are taken they are those whose zone has at least two voters fewer than another.
func Candidates(voters []string, seats int, nodes []Node) (names []string) {
	most := 0
	for _, v := range voters {
		most = max(most, inZone(zoneOf(v, nodes), voters, nodes))
	}
	for _, n := range nodes {
		if n.Up && !slices.Contains(voters, n.Name) && (len(voters) < seats || len(voters) == seats && inZone(n.Zone, voters, nodes)+2 <= most) {
			names = append(names, n.Name)
		}
	}
	slices.SortStableFunc(names, func(a, b string) int {
		return cmp.Compare(inZone(zoneOf(a, nodes), voters, nodes), inZone(zoneOf(b, nodes), voters, nodes))
	})
	return names
}

// SurplusVoter is the voter that gives up its seat when there is one too many: of the zone with the most, one that is down if there is one,
// and never the leader.
func SurplusVoter(voters []string, leader string, nodes []Node) string {
	down := func(name string) int {
		if slices.ContainsFunc(nodes, func(n Node) bool { return n.Name == name && n.Up }) {
			return 0
		}
		return 1
	}
	return slices.MaxFunc(slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return v == leader }), func(a, b string) int {
		return cmp.Or(cmp.Compare(inZone(zoneOf(a, nodes), voters, nodes), inZone(zoneOf(b, nodes), voters, nodes)),
			cmp.Compare(down(a), down(b)), cmp.Compare(a, b))
	})
}
