package brokertest

import "warren/metadata/state"

// StandIn declares the node of a queue's only mirror down, and has a temporary stand-in join without the backlog. It returns the queue's
// record.
func (m *Metadata) StandIn(queue uint64) *state.Queue {
	m.t.Helper()
	mirrors, _ := m.Queue(queue).Mirrors()
	mirror, _ := m.Queue(queue).Member(mirrors[0])
	m.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: mirror.Node, Incarnation: mirror.Incarnation, Reason: state.ReasonFailure}}})
	m.Must(&state.AddStandIn{Queue: queue, View: m.Queue(queue).ViewVersion})
	for _, member := range m.Queue(queue).Members {
		if member.Temporary {
			m.Must(&state.MirrorReady{Queue: queue, Node: member.Node, Incarnation: member.Incarnation})
		}
	}
	return m.Queue(queue)
}
