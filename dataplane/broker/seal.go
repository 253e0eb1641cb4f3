package broker

import "warren/metadata/state"

// Sealed reports whether the cluster has a seal, as far as this node knows.
func (n *Node) Sealed() (sealed bool) {
	n.meta.View(func(s *state.State) { sealed = s.Seal().Set() })
	return sealed
}

// ObeysSeal reports whether this node knows of a seal, and has no client left, nor an operator who changes messages. The gate knows
// the shovels and links as clients, but not the mover of an adoption.
func (n *Node) ObeysSeal() bool {
	inc := n.current.Load()
	return inc != nil && inc.gate.Empty() && n.Triage.Idle() && inc.jobs.AllHeld(state.ComponentAdoption)
}

// obeySeal closes the clients once the masters know why: an auto-delete queue would end with its last consumer.
func (inc *incarnation) obeySeal() {
	if inc.node.Sealed() {
		inc.node.AwaitEverywhere(inc.ctx)
		inc.gate.Expel()
	}
}
