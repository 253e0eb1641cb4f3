// Package reach predicts where messages can go without a client's doing: as dead letters, or through shovels. Restores
// and adoptions use it to name the queues whose limits may drop messages. It is pure, and errs towards "reachable".
package reach

import "slices"

// Node is a queue or an exchange.
type Node struct {
	VHost, Name string
	Exchange    bool
}

// Edge leads to a node. Out of a queue, Key is the routing key that messages are published with; without one, they may
// have any. Out of an exchange, it is the only key that passes; without one, all do.
type Edge struct {
	To     Node
	Key    string
	HasKey bool
}

// Graph has the edges out of each node. A default exchange needs edges only for messages whose key is unknown.
type Graph map[Node][]Edge

// MaxCopies keeps the number of paths, and its products, from overflowing.
const MaxCopies = 1 << 16

// Copies returns the queues that a message can reach which leaves origin by the first edges, and on how many paths
// without a cycle. The origin is not among them: a message that returns to it has made room there.
func (g Graph) Copies(origin Node, first []Edge) map[Node]int {
	var finished []Edge // each stands behind all that it leads to
	onward, done := map[Edge]map[Edge]bool{}, map[Edge]bool{}
	var visit func(at Edge, next []Edge)
	visit = func(at Edge, next []Edge) {
		onward[at] = map[Edge]bool{}
		for _, e := range next {
			if !e.To.Exchange {
				e = Edge{To: e.To}
			}
			if onward[e] == nil {
				visit(e, g.after(e))
			}
			if done[e] {
				onward[at][e] = true
			}
		}
		done[at], finished = true, append(finished, at)
	}
	visit(Edge{To: origin}, first)
	paths, copies := map[Edge]int{{To: origin}: 1}, map[Node]int{}
	for _, at := range slices.Backward(finished) {
		for e := range onward[at] {
			paths[e] = min(paths[e]+paths[at], MaxCopies)
			if !e.To.Exchange {
				copies[e.To] = paths[e]
			}
		}
	}
	return copies
}

// after returns the next steps of a message that has arrived by an edge, each with the message's key.
func (g Graph) after(at Edge) (next []Edge) {
	switch {
	case !at.To.Exchange:
		return g[at.To]
	case at.To.Name == "" && at.HasKey:
		return []Edge{{To: Node{VHost: at.To.VHost, Name: at.Key}}}
	}
	for _, e := range g[at.To] {
		if !at.HasKey || !e.HasKey || e.Key == at.Key {
			next = append(next, Edge{e.To, at.Key, at.HasKey})
		}
	}
	return next
}
