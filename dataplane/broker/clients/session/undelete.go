package session

import (
	"cmp"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// MayUndelete returns a refusal unless the principal may read, declare and bind a deleted queue, and may read and declare the queue as
// which it returns. The rights to the broker's own queues depend on more than their names, so only administrators undelete those.
func (s *Service) MayUndelete(p *rights.Principal, d *state.DeletedQueue, returnsAs *state.Queue) error {
	q := d.Queue
	if declare.BelongsToBroker(q.Name) && !p.Has(rights.Administrator) {
		return door.Errorf(door.AccessRefused, "queue '%s' belongs to the broker, so only an administrator may undelete it", q.Name)
	}
	a := &access{service: s, principal: p, vhost: q.Vhost}
	args, _ := declare.Arguments(returnsAs.Arguments) // arguments that cannot be read have no effect
	err := cmp.Or(a.checkConfigure(q.Name), a.read(q.Name), a.checkConfigure(returnsAs.Name), a.read(returnsAs.Name),
		a.targets(state.KindQueue, q.Name, args["x-dead-letter-exchange"]))
	for _, b := range d.Bindings {
		if err == nil {
			err = a.binding(door.Binding{Source: b.Source, Destination: b.Destination, RoutingKey: b.RoutingKey}, state.KindQueue)
		}
	}
	return err
}
