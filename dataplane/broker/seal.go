package broker

import "warren/metadata/state"

// Sealed reports whether the cluster is sealed, as far as this node knows. A sealed cluster admits no clients, so that only one site serves
// during and after a switch to the standby.
func (n *Node) Sealed() (sealed bool) {
	n.meta.View(func(s *state.State) { sealed = s.Seal().IsSet() })
	return sealed
}

// HasEnforcedSeal reports whether this node knows of a seal, and has neither clients left nor an operator who changes messages. A planned
// switch to the standby waits for this on every node. The cutover gate, which admits all clients, counts shovels and federation links as
// clients, but not the job that moves an adopted virtual host's messages, so that is checked separately.
func (n *Node) HasEnforcedSeal() bool {
	inc := n.current.Load()
	return inc != nil && inc.cutoverGate.IsSealEnforced() && n.Triage.Idle() && inc.jobs.AllHeld(state.ComponentAdoption)
}

// closeClientsIfSealed closes the clients if the cluster is sealed. It first waits until all masters know of the seal, because an auto-delete queue
// would otherwise be deleted with its last consumer.
func (inc *incarnation) closeClientsIfSealed() {
	if inc.node.Sealed() {
		inc.node.AwaitEverywhere(inc.ctx)
		inc.cutoverGate.RevokeAllIfSealed()
	}
}
