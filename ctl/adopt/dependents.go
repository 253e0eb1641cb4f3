package adopt

import (
	"context"
	"strings"

	"warren/dataplane/exchange"
)

// An exchange or queue that exists in only one cluster cannot be copied again once it is deleted, and may hold messages, as a delayed
// exchange does. This file finds the deletions that would also remove such an object or one of its bindings, so that the adoption can avoid
// them.

// dependents finds the objects that a deletion would harm. An object is "own" if only the cluster in which the deletion happens has it. For
// example, the old cluster deletes a queue that an operator has bound, in Warren, to an exchange that only Warren has. Deleting the queue
// in Warren too would remove that binding for good.
type dependents struct {
	own        func(object) bool
	autoDelete map[object]bool
	sources    map[object][]object // by destination: the exchanges that are bound to it
	neighbours map[object][]object // the objects at the other end of each binding, in both directions
}

// dependents indexes the bindings of t. own says whether only t's cluster has an object. An auto-delete exchange that delays
// messages always counts as own, since its messages are in one cluster only.
func (t topology) dependents(own func(object) bool) dependents {
	s := dependents{autoDelete: map[object]bool{}, sources: map[object][]object{}, neighbours: map[object][]object{}}
	delays := map[object]bool{}
	for _, x := range t.Exchanges {
		o := object{kindExchange, x.Name}
		s.autoDelete[o], delays[o] = x.AutoDelete, x.AutoDelete && x.Type == exchange.Delayed
	}
	s.own = func(o object) bool { return delays[o] || own(o) && !strings.HasPrefix(o.name, "amq.") }
	for _, b := range t.Bindings {
		from, to := object{kindExchange, b.Source}, object{b.DestinationKind, b.Destination}
		s.sources[to] = append(s.sources[to], from)
		s.neighbours[to], s.neighbours[from] = append(s.neighbours[to], from), append(s.neighbours[from], to)
	}
	return s
}

// of returns an own object that is bound to o, or to an auto-delete exchange that may be deleted along with o. It returns the zero value if
// there is none. It ignores the other bindings of such an exchange, since they may be removed as well.
func (s dependents) of(o object) object {
	seen := map[object]bool{o: true}
	for going := []object{o}; len(going) > 0; going = going[1:] {
		for _, neighbour := range s.neighbours[going[0]] {
			if s.own(neighbour) {
				return neighbour
			}
		}
		for _, source := range s.sources[going[0]] {
			if s.autoDelete[source] && !seen[source] {
				seen[source], going = true, append(going, source)
			}
		}
	}
	return object{}
}

// riskyToUnbind reports whether removing a binding may delete its auto-delete exchange, and so harm an own object.
func (s dependents) riskyToUnbind(b binding) bool {
	source := object{kindExchange, b.Source}
	return s.autoDelete[source] && (s.own(source) || s.of(source) != object{})
}

// findDependents notes for each queue and exchange that a plan deletes (p.withdrawn) whether that would remove a binding of an object which
// only Warren has. That is an object that the adoption's record has never listed (p.known).
func (s *Service) findDependents(ctx context.Context, p plan) error {
	found := map[string]dependents{}
	for i, w := range p.withdrawn {
		if w.kind != kindQueue && w.kind != kindExchange {
			continue
		}
		if _, known := found[w.vhost]; !known {
			t, err := warrenSide{Service: s, vhost: w.vhost}.topology(ctx)
			if err != nil {
				return err
			}
			found[w.vhost] = t.dependents(func(o object) bool { _, shared := p.known[w.vhost][keyOf(o.kind, o.name)]; return !shared })
		}
		p.withdrawn[i].dependent = found[w.vhost].of(object{w.kind, w.name})
	}
	return nil
}
