package mastership

import (
	"slices"

	"warren/metadata/state"
)

// MasterCounts counts the masters on each node that is allowed to have masters. A node whose masters have to leave has no entry.
// [MasterCounts.Place] is the one rule that chooses the nodes for masters, in a rebalancing, in a drain, and when a node has lossy links.
type MasterCounts map[string]int

// CountMasters counts the masters of the mirrored queues on the given nodes.
func CountMasters(nodes []string, queues []*state.Queue) MasterCounts {
	s := make(MasterCounts, len(nodes))
	for _, node := range nodes {
		s[node] = 0
	}
	for _, q := range queues {
		if q.Mirrored() {
			s.Move("", q.Master)
		}
	}
	return s
}

// Place returns the node to which a master on the node from should move: the first of the candidates that have the fewest masters.
// It returns "" if no candidate may have masters, or if the node from may keep the master and the move would not make the numbers
// more even.
func (s MasterCounts) Place(from string, candidates ...string) (to string) {
	for _, node := range candidates {
		if masters, takes := s[node]; takes && (to == "" || masters < s[to]) {
			to = node
		}
	}
	if masters, keeps := s[from]; keeps && masters-s[to] < 2 {
		return ""
	}
	return to
}

// Move updates the counts for a master that moves from one node to another. Nodes without an entry are ignored.
func (s MasterCounts) Move(from, to string) {
	if _, counted := s[from]; counted {
		s[from]--
	}
	if _, counted := s[to]; counted {
		s[to]++
	}
}

// Candidates returns the nodes to which the master of q may move; see MoveTargets.
func Candidates(q *state.Queue, fit func(node string) bool) (nodes []string) {
	for _, m := range MoveTargets(q, fit) {
		nodes = append(nodes, m.Node)
	}
	return nodes
}

// ChooseSuccessors chooses a new node for each master that has to leave the node from, and returns the nodes by the queue's ID. fit says whether a
// node may have masters. The queues with the fewest candidates are placed first.
func ChooseSuccessors(queues []*state.Queue, from string, fit func(node string) bool) map[uint64]string {
	type choice struct {
		queue      uint64
		candidates []string
	}
	var choices []choice
	var nodes []string
	for _, q := range queues {
		if q.Master != from {
			continue
		}
		if candidates := Candidates(q, fit); len(candidates) > 0 {
			choices, nodes = append(choices, choice{q.ID, candidates}), append(nodes, candidates...)
		}
	}
	slices.SortStableFunc(choices, func(a, b choice) int { return len(a.candidates) - len(b.candidates) })
	slices.Sort(nodes)
	counts, heirs := CountMasters(slices.Compact(nodes), queues), map[uint64]string{}
	for _, c := range choices {
		heirs[c.queue] = counts.Place(from, c.candidates...)
		counts.Move(from, heirs[c.queue])
	}
	return heirs
}
