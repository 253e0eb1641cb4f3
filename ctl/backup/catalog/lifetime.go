package catalog

import (
	"slices"
	"strings"

	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file identifies the objects that can vanish during a restore without an operator deleting them.

// ExpiringQueues returns the wanted queues that have x-expires, or whose virtual host has a policy with expires.
func ExpiringQueues(wanted, present []Object) (queues []Object) {
	byPolicy := map[string]bool{}
	for _, o := range slices.Concat(wanted, present) {
		if !IsPolicy(o) {
			continue
		}
		if set, ok := command[*state.SetPolicy](o); ok {
			_, expires := set.Policy.Definition.Raw("expires")
			byPolicy[o.VHost] = byPolicy[o.VHost] || expires
		}
	}
	byArgument := map[[4]string]bool{}
	isExpires := func(a state.Argument) bool { return a.Key == "x-expires" }
	for _, o := range slices.Concat(wanted, present) {
		if o.Kind != Queue {
			continue
		}
		if q, ok := command[*state.DeclareQueue](o); ok && slices.ContainsFunc(q.EquivalenceArgs, isExpires) {
			byArgument[keyOf(o)] = true
		}
	}
	for _, o := range wanted {
		if o.Kind == Queue && (byPolicy[o.VHost] || byArgument[keyOf(o)]) {
			queues = append(queues, o)
		}
	}
	return queues
}

// IsRemovedByTransfer reports whether a running shovel or link removes an object as part of its work: its own queues and exchanges
// with their bindings, or a shovel that has moved what it was to move.
func IsRemovedByTransfer(o Object) bool {
	switch o.Kind {
	case Queue, Exchange:
		return state.IsBuffer(o.Name)
	case Binding:
		b, ok := bindingOf(o)
		return ok && (state.IsBuffer(b.Destination) || state.IsBuffer(b.Source))
	case Parameter:
		set, ok := command[*state.SetParameter](o)
		if !ok || set.Component != parameter.ComponentShovel {
			return false
		}
		shovel, err := parameter.ParseShovel(set.Value)
		return err == nil && (shovel.WholeQueue || shovel.Count >= 0)
	}
	return false
}

// replacedByShovel reports whether an object is a shovel's own queue, or that queue's binding, which the shovel has replaced by another queue
// among the present objects.
func replacedByShovel(o Object, present []Object) bool {
	// The name of a shovel's queue is ShovelBuffer and the shovel's name, followed by " -> " and a further part.
	shovel, _, named := strings.Cut(o.Name, " -> ")
	if !named || !strings.HasPrefix(shovel, state.ShovelBuffer) || o.Kind != Queue && o.Kind != Binding {
		return false
	}
	was, isBinding := bindingOf(o)
	return slices.ContainsFunc(present, func(other Object) bool {
		if other.VHost != o.VHost || other.Name == o.Name || !strings.HasPrefix(other.Name, shovel+" -> ") {
			return false
		}
		b, ok := bindingOf(other)
		return ok && (!isBinding || b.Source == was.Source && b.RoutingKey == was.RoutingKey)
	})
}
