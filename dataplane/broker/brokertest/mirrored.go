package brokertest

import (
	"warren/metadata/policy"
	"warren/metadata/state"
)

// SetPolicy gives a definition to the queues of the virtual host / whose names match a pattern, which is also the policy's name.
func (m *Metadata) SetPolicy(pattern, definition string) {
	m.t.Helper()
	d, err := policy.Parse(definition, false)
	if err != nil {
		m.t.Fatal(err)
	}
	m.Must(&state.SetPolicy{Policy: state.Policy{Vhost: "/", Name: pattern, Pattern: pattern, ApplyTo: policy.ApplyToQueues, Definition: d}})
}

// Declare makes a durable queue with its master on one node, and synchronised mirrors on others. A policy that mirrors the queue must
// exist.
func (m *Metadata) Declare(name, master string, mirrors ...string) *state.Queue {
	m.t.Helper()
	id := m.Must(&state.DeclareQueue{Vhost: "/", Name: name, Durable: true, Node: master, Owner: state.Owner{Node: master, Incarnation: 1, Connection: 1}}).Queue
	for _, node := range mirrors {
		m.Mirror(id, node)
	}
	return m.Queue(id)
}

// Mirror brings a mirror of a queue into its view, if it is not there, and makes it count as synchronised.
func (m *Metadata) Mirror(queue uint64, node string) {
	m.t.Helper()
	if member, _ := m.Queue(queue).Member(node); member.State == state.MemberJoining {
		m.Must(&state.MirrorReady{Queue: queue, Node: node, Incarnation: member.Incarnation})
	}
	q := m.Queue(queue)
	member, _ := q.Member(node)
	m.Must(&state.MirrorSynchronised{Queue: queue, Node: node, Incarnation: member.Incarnation, JoinIndex: member.JoinIndex, View: q.ViewVersion})
}

// Queue is the record of a queue, nil if there is none.
func (m *Metadata) Queue(id uint64) (q *state.Queue) {
	m.View(func(s *state.State) { q, _ = s.QueueByID(id) })
	return q
}
