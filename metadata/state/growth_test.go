package state

import "testing"

func TestGroupsFillAsTheClusterGrows(t *testing.T) {
	m := supportingTypes(t, "a").enableTypes()
	quorum := m.quorum("q")
	stream := m.ok(&DeclareQueue{Vhost: "/", Name: "s", Durable: true, Node: "a", EquivalenceArgs: []Argument{{ArgQueueType, "longstr", "stream"}}}).Queue
	for _, node := range []string{"b", "c", "d"} {
		m.back(node)
	}
	m.expect(quorum, "running a e1: a+ b. c.")
	m.expect(stream, "running a e1: a+ b. c. d.")
	m.needs(quorum, 1) // a new member counts once it is synchronised
	m.ready(quorum, "b")
	m.synchronised(quorum, "b")
	m.needs(quorum, 2)
}
