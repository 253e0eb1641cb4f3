package placement

import (
	"slices"
	"sort"
)

// The modes of a Rule, which are the values of ha-mode. A queue with the mode "" is not mirrored.
const (
	ModeAll     = "all"
	ModeExactly = "exactly"
	ModeNodes   = "nodes"
)

// Rule is the mirroring policy of a queue.
type Rule struct {
	Mode  string
	Count int      // for ModeExactly: copies including the master, at least 1
	Nodes []string // ModeNodes
	// AsRelease6 makes Adjust decide as version 0.6 did, which dropped copies while listed nodes were down or drained. All nodes of a
	// cluster must decide alike, so it is set until all of them have been upgraded.
	AsRelease6 bool
}

// Node is a node of the cluster as placement sees it. Lists of nodes are sorted by name.
type Node struct {
	Name     string
	Up       bool
	Draining bool
	Witness  bool
	Replicas int // queue copies assigned to the node, including masters
	Masters  int
	Zone     string
}

// takes says whether the node may be given a new copy.
func (n Node) takes() bool { return n.Up && !n.Draining && !n.Witness }

// Copy is one member of an existing queue: the master or a mirror. It is InView if it is part of the queue's ring at present. JoinIndex is
// the Raft index at which it last entered the view, or 0.
type Copy struct {
	Node         string
	InView       bool
	Away         bool // its node is down
	Synchronised bool // the master always is
	JoinIndex    uint64
	// StandInFor names the member that this copy replaces while that member is away.
	StandInFor string
	// Filled means that this stand-in has once been synchronised, so it is kept like any other copy.
	Filled bool
	// Leaving means that the copy is dropped as soon as that is safe. It does not count towards the rule's number of copies.
	Leaving bool
}

// neverInView reports whether the copy was never in a view, and so has no messages.
func (c Copy) neverInView() bool { return !c.InView && c.JoinIndex == 0 }

// The values of queue-master-locator, which Master takes.
const (
	ClientLocal = "client-local"
	MinMasters  = "min-masters"
	Random      = "random"
)

// Master places the master of a new queue. client is the node that the declaring client is connected to. Under ModeNodes a
// listed node is taken if one is up. ok is false if no node can carry the queue.
func Master(rule Rule, locator, client string, seed uint64, nodes []Node) (node string, ok bool) {
	var fit []Node
	for _, n := range nodes {
		if n.Up && !n.Witness && (n.Name == client || !n.Draining) {
			fit = append(fit, n)
		}
	}
	if rule.Mode == ModeNodes {
		if listed := inListOrder(fit, rule.Nodes); len(listed) > 0 {
			fit = listed
		}
	}
	if len(fit) == 0 {
		return "", false
	}
	switch locator {
	case MinMasters:
		return leastLoaded(fit, func(n Node) int { return n.Masters }), true
	case Random:
		return fit[seed%uint64(len(fit))].Name, true
	}
	for _, n := range fit {
		if n.Name == client {
			return client, true
		}
	}
	if rule.Mode == ModeNodes {
		return fit[0].Name, true // the first of the list that is up
	}
	return leastLoaded(fit, func(n Node) int { return n.Masters }), true
}

// inListOrder returns the nodes of fit that list names, in the order of list and without repetitions.
func inListOrder(fit []Node, list []string) []Node {
	var out []Node
	for _, name := range list {
		for _, n := range fit {
			if n.Name == name && !slices.ContainsFunc(out, func(o Node) bool { return o.Name == name }) {
				out = append(out, n)
			}
		}
	}
	return out
}

// leastLoaded is the node with the smallest load, ties by name.
func leastLoaded(nodes []Node, load func(Node) int) string {
	best := nodes[0]
	for _, n := range nodes[1:] {
		if load(n) < load(best) || (load(n) == load(best) && n.Name < best.Name) {
			best = n
		}
	}
	return best.Name
}

// Mirrors are the nodes of a new queue's first mirrors.
func Mirrors(rule Rule, master string, nodes []Node) []string {
	add, _ := Adjust(rule, master, []Copy{{Node: master, InView: true, Synchronised: true, JoinIndex: 1}}, nodes)
	return add
}

// Adjust compares a queue's copies with its rule. It returns the nodes that are to get a mirror, and the nodes whose copies are to be
// dropped.
//
// The master is never dropped. A copy that may have messages is dropped only while the view has as many synchronised copies as the rule
// asks for. Among surplus copies, the unsynchronised go first, and then the youngest. A stand-in that was never synchronised is dropped
// when the member that it replaces is back. A leaving copy is dropped when as many others are synchronised as the rule asks for.
func Adjust(rule Rule, master string, copies []Copy, nodes []Node) (add, drop []string) {
	drop = obsoleteStandIns(copies)
	if len(drop) > 0 {
		copies = slices.DeleteFunc(slices.Clone(copies), func(c Copy) bool { return slices.Contains(drop, c.Node) })
	}
	var unwanted []string
	switch rule.Mode {
	case ModeAll:
		for _, n := range nodes {
			if n.takes() && !hasCopyOn(copies, n.Name) {
				add = append(add, n.Name)
			}
		}
	case ModeNodes:
		add, unwanted = adjustNodes(rule.Nodes, master, copies, nodes)
	default:
		add, unwanted = adjustCount(rule.copies(nodes), master, copies, nodes)
	}
	if len(unwanted) > 0 && !rule.AsRelease6 {
		unwanted = safeToDrop(unwanted, rule.copies(nodes), copies)
	}
	return add, append(drop, unwanted...)
}

// copies is how many copies the rule asks for. Members of the cluster count whether they are up, down or drained. Unknown
// names and witnesses do not count, because they never get a copy.
func (r Rule) copies(nodes []Node) (count int) {
	switch r.Mode {
	case ModeExactly:
		return max(r.Count, 1)
	case ModeAll, ModeNodes:
		for _, n := range nodes {
			listed := r.Mode == ModeAll || slices.Contains(r.Nodes, n.Name)
			if listed && !n.Witness {
				count++
			}
		}
	}
	return max(count, 1)
}

// safeToDrop returns those of the unwanted copies that may be deleted now. A copy that may have messages is deleted only if the needed
// number of other copies is synchronised.
func safeToDrop(unwanted []string, needed int, copies []Copy) (drop []string) {
	synchronised := 0
	for _, c := range copies {
		if c.InView && c.Synchronised {
			synchronised++
		}
	}
	for _, node := range unwanted {
		c := copies[slices.IndexFunc(copies, func(c Copy) bool { return c.Node == node })]
		others := synchronised
		if c.InView && c.Synchronised {
			others--
		}
		if c.neverInView() || others >= needed {
			drop = append(drop, node)
			synchronised = others
		}
	}
	return drop
}

// obsoleteStandIns returns the stand-ins that were not yet synchronised when the members that they replace came back.
func obsoleteStandIns(copies []Copy) (drop []string) {
	for _, c := range copies {
		if c.StandInFor == "" || c.Synchronised || c.Filled {
			continue
		}
		for _, o := range copies {
			if o.Node == c.StandInFor && !o.Away {
				drop = append(drop, c.Node)
			}
		}
	}
	return drop
}

func hasCopyOn(copies []Copy, node string) bool {
	return slices.ContainsFunc(copies, func(c Copy) bool { return c.Node == node })
}

// adjustCount is Adjust for a rule that asks for n copies. A seat is one of those n places.
func adjustCount(n int, master string, copies []Copy, nodes []Node) (add, drop []string) {
	replaced := 0 // copies that are leaving, or away with a stand-in, take no seat
	for _, c := range copies {
		if c.Leaving || c.Away && slices.ContainsFunc(copies, func(o Copy) bool { return o.StandInFor == c.Node }) {
			replaced++
		}
	}
	seats := len(copies) - replaced
	for ; seats < n; seats++ {
		var fit []Node
		for _, x := range nodes {
			if x.takes() && !hasCopyOn(copies, x.Name) && !slices.Contains(add, x.Name) {
				fit = append(fit, x)
			}
		}
		if len(fit) == 0 {
			return add, nil
		}
		// holders returns the nodes of the copies that stay. With true, it includes the copies that are away and have no stand-in.
		add = append(add, bestNodeForCopy(fit, append(holders(copies, true), add...), nodes))
	}
	return add, surplusCopies(n, seats, master, copies, nodes)
}

// surplusCopies chooses the copies to drop when a queue has more than n. seats is the number of occupied seats; a copy that is away shares one
// with its stand-in.
func surplusCopies(n, seats int, master string, copies []Copy, nodes []Node) (drop []string) {
	synchronised := 0
	var victims []Copy
	for _, c := range copies {
		if c.InView && c.Synchronised && !c.Leaving {
			synchronised++
		}
		if c.Node != master {
			victims = append(victims, c)
		}
	}
	excess := seats - n
	// With n synchronised copies, the copies that take no seat may go too.
	if synchronised >= n {
		excess = len(copies) - n
	}
	for len(victims) > 0 && len(drop) < excess {
		staying := slices.DeleteFunc(holders(copies, true), func(node string) bool { return slices.Contains(drop, node) })
		crowd := func(c Copy) int { return countInZone(zoneOf(c.Node, nodes), staying, nodes) }
		sort.SliceStable(victims, func(i, j int) bool { return dropsBefore(victims[i], victims[j], crowd) })
		c := victims[0]
		victims = victims[1:]
		// Until n copies are synchronised, only a copy without messages whose node is up is dropped.
		if c.neverInView() && !c.Away || synchronised >= n {
			drop = append(drop, c.Node)
		}
	}
	return drop
}

// dropsBefore reports whether a is dropped before b. The order is: copies that were never in a view, leaving ones, unsynchronised ones, those
// whose zone has more copies (crowd), and then the youngest. Ties go by name, the last first.
func dropsBefore(a, b Copy, crowd func(Copy) int) bool {
	if a.neverInView() != b.neverInView() {
		return a.neverInView()
	}
	if a.Leaving != b.Leaving {
		return a.Leaving
	}
	if a.Synchronised != b.Synchronised {
		return !a.Synchronised
	}
	if crowd(a) != crowd(b) {
		return crowd(a) > crowd(b)
	}
	if a.JoinIndex != b.JoinIndex {
		return a.JoinIndex > b.JoinIndex
	}
	return a.Node > b.Node
}

// adjustNodes is Adjust for ModeNodes. It drops a copy on an unlisted node once all listed nodes that are up are synchronised, or at once
// if the copy has no messages.
func adjustNodes(list []string, master string, copies []Copy, nodes []Node) (add, drop []string) {
	wanted, synchronised := 0, 0
	for _, n := range nodes {
		if !slices.Contains(list, n.Name) || !n.Up || n.Witness {
			continue
		}
		i := slices.IndexFunc(copies, func(c Copy) bool { return c.Node == n.Name })
		switch {
		case i >= 0:
			wanted++
			if copies[i].InView && copies[i].Synchronised {
				synchronised++
			}
		case n.takes():
			wanted++
			add = append(add, n.Name)
		}
	}
	for _, c := range copies {
		if c.Node == master || slices.Contains(list, c.Node) {
			continue
		}
		if wanted > 0 && (synchronised >= wanted || c.neverInView() && !c.Away) {
			drop = append(drop, c.Node)
		}
	}
	return add, drop
}

// MoveTo returns the node to which the master should move because the rule (ModeNodes) does not list the master's node. That is the first
// listed node whose copy is synchronised and in the view. ok is false if the master should stay.
func MoveTo(rule Rule, master string, copies []Copy) (node string, ok bool) {
	if rule.Mode != ModeNodes || slices.Contains(rule.Nodes, master) {
		return "", false
	}
	for _, name := range rule.Nodes {
		for _, c := range copies {
			if c.Node == name && c.InView && c.Synchronised {
				return name, true
			}
		}
	}
	return "", false
}

// StandIn chooses the node for a mirror that replaces a member which is away. Among the nodes without a copy, it prefers the zone with the
// fewest of the queue's copies, and then the node with the fewest replicas. ok is false if no node is free.
func StandIn(copies []Copy, nodes []Node) (node string, ok bool) {
	var fit []Node
	for _, n := range nodes {
		if n.takes() && !hasCopyOn(copies, n.Name) {
			fit = append(fit, n)
		}
	}
	if len(fit) == 0 {
		return "", false
	}
	return bestNodeForCopy(fit, holders(copies, false), nodes), true // false: copies that are away do not count
}

// Candidate is a member that could be promoted. Lists of candidates are sorted by age, oldest first.
type Candidate struct {
	Node         string
	Synchronised bool
}

// Promote chooses the next master by the promotion table (metadata.md, Promotion). It returns the oldest synchronised candidate. If there
// is none and always is true, it returns the oldest candidate, with loss set. Otherwise ok is false.
func Promote(candidates []Candidate, always bool) (node string, loss, ok bool) {
	for _, c := range candidates {
		if c.Synchronised {
			return c.Node, false, true
		}
	}
	if always && len(candidates) > 0 {
		return candidates[0].Node, true, true
	}
	return "", false, false
}
