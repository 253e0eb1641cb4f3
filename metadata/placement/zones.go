package placement

import (
	"cmp"
	"slices"
)

// This file spreads a queue's copies, and the voters of the metadata's Raft group, over zones. Zones are groups of nodes that may fail
// together. Nodes without a zone count as one zone, so nothing here has an effect in a cluster that names none.

func zoneOf(node string, nodes []Node) string {
	for _, n := range nodes {
		if n.Name == node {
			return n.Zone
		}
	}
	return ""
}

// countInZone counts the nodes in holders that are in a zone.
func countInZone(zone string, holders []string, nodes []Node) (n int) {
	for _, h := range holders {
		if zoneOf(h, nodes) == zone {
			n++
		}
	}
	return n
}

// holders returns the nodes of the copies that are not leaving. A copy that is away is included only if away is set and the copy has no
// stand-in. In this file, a holder is any node with a copy of the queue.
func holders(copies []Copy, away bool) (names []string) {
	for _, c := range copies {
		replaced := slices.ContainsFunc(copies, func(o Copy) bool { return o.StandInFor == c.Node })
		if !c.Leaving && (!c.Away || away && !replaced) {
			names = append(names, c.Node)
		}
	}
	return names
}

// bestNodeForCopy chooses the node for another copy from fit. It prefers the zone with the fewest of the holders, and then the node with the fewest
// replicas.
func bestNodeForCopy(fit []Node, holders []string, nodes []Node) string {
	return slices.MinFunc(fit, func(a, b Node) int {
		return cmp.Or(cmp.Compare(countInZone(a.Zone, holders, nodes), countInZone(b.Zone, holders, nodes)),
			cmp.Compare(a.Replicas, b.Replicas), cmp.Compare(a.Name, b.Name))
	}).Name
}

// Misplaced finds a mirror that should move to a node in another zone, because its own zone has at least two copies more (ModeExactly). ok
// is false if the copies are spread as well as they can be.
func Misplaced(rule Rule, master string, copies []Copy, nodes []Node) (from, to string, ok bool) {
	to, ok = StandIn(copies, nodes) // the best node for one more copy
	if !ok || rule.Mode != ModeExactly {
		return "", "", false
	}
	all := holders(copies, true)
	most := countInZone(zoneOf(to, nodes), all, nodes) + 1
	for _, c := range copies {
		if n := countInZone(zoneOf(c.Node, nodes), all, nodes); c.InView && !c.Leaving && c.Node != master && n > most {
			from, most = c.Node, n
		}
	}
	return from, to, from != ""
}

// KeepsZones says whether the copies are spread over the zones at least as well if the one on from goes to another node.
func KeepsZones(copies []Copy, from, to string, nodes []Node) bool {
	all, left, entered := holders(copies, true), zoneOf(from, nodes), zoneOf(to, nodes)
	return left == entered || countInZone(entered, all, nodes) < countInZone(left, all, nodes)
}

// Reseat returns the mirrors that have to leave a ring and rejoin it, in that order, so that the ring passes through each zone only once.
// Each message travels round the ring, so every further crossing between zones adds traffic and latency. It returns none if the ring does
// so already. ring lists the members in their order. A member that joins comes last, and the master cannot leave.
func Reseat(ring []string, master string, nodes []Node) (mirrors []string) {
	crossings, zones := 0, map[string]bool{}
	for i, node := range ring {
		zones[zoneOf(node, nodes)] = true
		if zoneOf(node, nodes) != zoneOf(ring[(i+1)%len(ring)], nodes) {
			crossings++
		}
	}
	// A ring that passes through each zone once changes its zone at most as often as there are zones.
	if crossings <= len(zones) {
		return nil
	}
	// The members in the master's zone stay, and the others rejoin behind them, zone by zone.
	home := zoneOf(master, nodes)
	mirrors = slices.DeleteFunc(slices.Clone(ring), func(node string) bool { return zoneOf(node, nodes) == home })
	slices.SortStableFunc(mirrors, func(a, b string) int { return cmp.Compare(zoneOf(a, nodes), zoneOf(b, nodes)) })
	return mirrors
}

// Candidates returns the non-voters that are up and should get a Raft vote, those whose zones have the fewest voters first. seats is the
// maximum number of voters. At that maximum, it returns only nodes whose zone has at least two voters fewer than another.
func Candidates(voters []string, seats int, nodes []Node) (names []string) {
	most := 0
	for _, v := range voters {
		most = max(most, countInZone(zoneOf(v, nodes), voters, nodes))
	}
	for _, n := range nodes {
		if n.Up && !slices.Contains(voters, n.Name) && (len(voters) < seats || len(voters) == seats && countInZone(n.Zone, voters, nodes)+2 <= most) {
			names = append(names, n.Name)
		}
	}
	slices.SortStableFunc(names, func(a, b string) int {
		return cmp.Compare(countInZone(zoneOf(a, nodes), voters, nodes), countInZone(zoneOf(b, nodes), voters, nodes))
	})
	return names
}

// SurplusVoter chooses the voter that gives up its vote when there is one too many. It prefers the zone with the most voters, and then a
// node that is down. It never chooses the leader.
func SurplusVoter(voters []string, leader string, nodes []Node) string {
	down := func(name string) int {
		if slices.ContainsFunc(nodes, func(n Node) bool { return n.Name == name && n.Up }) {
			return 0
		}
		return 1
	}
	return slices.MaxFunc(slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return v == leader }), func(a, b string) int {
		return cmp.Or(cmp.Compare(countInZone(zoneOf(a, nodes), voters, nodes), countInZone(zoneOf(b, nodes), voters, nodes)),
			cmp.Compare(down(a), down(b)), cmp.Compare(a, b))
	})
}
