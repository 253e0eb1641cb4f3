package rights

import (
	"strings"

	"warren/dataplane/amqp"
	"warren/metadata/state"
)

// How the names of the queues begin in which the messages of an exchange wait for a shovel or a federation link.
const (
	ShovelBuffer     = "shovel: "
	FederationBuffer = "federation: "
)

// checkOwners guards the queues that the broker keeps for an exchange, a shovel or a link. Their names are not the
// operator's choice, so a pattern such as ^amq\. may include them by accident.
func (p *Principal) checkOwners(q amqp.Question) error {
	if q.Kind != amqp.KindQueue || p.user.System {
		return nil
	}
	queue := q.Name
	q.Kind = amqp.KindExchange
	for _, prefix := range []string{state.HoldingQueue(""), state.HistoryQueue("")} {
		if exchange, own := strings.CutPrefix(queue, prefix); own {
			q.Name = exchange
			return p.Check(q)
		}
	}
	if !strings.HasPrefix(queue, ShovelBuffer) && !strings.HasPrefix(queue, FederationBuffer) {
		return nil
	}
	var bindings []*state.Binding
	p.meta.View(func(s *state.State) { bindings = s.BindingsTo(q.VHost, state.KindQueue, queue) })
	for _, b := range bindings { // the user of the shovel or link has made them, and so may read these exchanges
		q.Permission, q.Name = Read, b.Source
		if err := p.Check(q); err != nil {
			return err
		}
	}
	return nil
}
