package catalog

import (
	"net"
	"slices"
	"strings"

	"warren/dataplane/broker/declare"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// RoutingGaps returns the backup's objects (wanted) that routing depends on, and that the cluster (present) lacks or has in a form that routes
// differently. Without them, a restored message could miss a queue.
func RoutingGaps(wanted, present []Object) (gaps []Object) {
	has := make(map[[4]string]Object, len(present))
	for _, o := range present {
		has[keyOf(o)] = o
	}
	for _, o := range wanted {
		now, exists := has[keyOf(o)]
		unfit := exists && !sameDefinition(o, now) && !routesAlike(now, o)
		missing := !exists && affectsRouting(o) && !replacedByShovel(o, present)
		if unfit || missing {
			gaps = append(gaps, o)
		}
	}
	return gaps
}

// affectsRouting reports whether an object affects the routing of messages that move from one queue to another.
func affectsRouting(o Object) bool {
	if !IsPolicy(o) {
		return o.Kind == Queue || o.Kind == Exchange || o.Kind == Binding && !StartsPublishing(o)
	}
	set, ok := command[*state.SetPolicy](o)
	if !ok {
		return true
	}
	_, letters := set.Policy.Definition.Raw("dead-letter-exchange")
	_, alternate := set.Policy.Definition.Raw("alternate-exchange")
	return letters || alternate
}

// routesAlike reports whether the cluster's object now, which differs from the wanted one, still routes or keeps messages in the same way.
func routesAlike(now, wanted Object) bool {
	if x, ok := command[*state.DeclareExchange](wanted); ok {
		other, ok := command[*state.DeclareExchange](now)
		return ok && other.Type == x.Type && delayedType(other) == delayedType(x)
	}
	if q, ok := command[*state.DeclareQueue](wanted); ok {
		other, ok := command[*state.DeclareQueue](now)
		return ok && (other.Durable || !q.Durable) && declaresStream(other) == declaresStream(q)
	}
	return true
}

// delayedType is the type by which a delayed exchange routes; empty for any other exchange.
func delayedType(x *state.DeclareExchange) (name string) {
	if x.Type == state.DelayedExchange {
		args, _ := declare.Arguments(x.Arguments) // arguments that cannot be read have no effect
		name, _ = args["x-delayed-type"].(string)
	}
	return name
}

func declaresStream(q *state.DeclareQueue) bool {
	return (&state.Queue{EquivalenceArgs: q.EquivalenceArgs}).DeclaredType() == state.Stream
}

// DeclaredQueue returns the name of the queue that an object creates: the object itself, or the queue that an exchange owns.
func DeclaredQueue(o Object) (name string, ok bool) {
	if o.Kind != Exchange {
		return o.Name, o.Kind == Queue
	}
	if x, ok := command[*state.DeclareExchange](o); ok {
		name = state.OwnQueue(x.Name, x.Type)
	}
	return name, name != ""
}

// Transfer describes where a shovel or a federation upstream may consume and publish. Any of its addresses may lead to its own cluster.
type Transfer struct {
	Object Object
	// VHosts are the virtual hosts of both ends, and the one in which the transfer is defined.
	VHosts []string
	// LocalVHosts are those of VHosts that are surely in the transfer's own cluster, or at least on its machine.
	LocalVHosts []string
	// ReadsLocally is true if a shovel reads a queue through addresses that name its own cluster.
	ReadsLocally bool

	sourceVHosts []string
	sourceQueue  *string
}

// TransferOf describes a shovel or an upstream. ok is false for another object, and for a shovel that cannot run.
func TransferOf(o Object) (t Transfer, ok bool) {
	if !IsTransfer(o) {
		return t, false
	}
	t = Transfer{Object: o, VHosts: []string{o.VHost}, LocalVHosts: []string{o.VHost}}
	set, ok := command[*state.SetParameter](o)
	if !ok || o.Detail != parameter.ComponentShovel {
		return t, ok
	}
	s, err := parameter.ParseShovel(set.Value)
	if err != nil {
		return t, false
	}
	t.sourceVHosts, t.sourceQueue = vhostsOf(s.Source), s.Source.Queue
	t.VHosts = slices.Concat(t.VHosts, t.sourceVHosts, vhostsOf(s.Destination))
	near := slices.DeleteFunc(slices.Concat(s.Source.URIs, s.Destination.URIs), func(u parameter.URI) bool {
		return !u.IsLocal && u.Host != "localhost" && !net.ParseIP(u.Host).IsLoopback()
	})
	t.LocalVHosts = append(t.LocalVHosts, vhostsOf(parameter.End{URIs: near})...)
	t.ReadsLocally = s.Source.Queue != nil && !slices.ContainsFunc(s.Source.URIs, func(u parameter.URI) bool { return !u.IsLocal })
	return t, true
}

func vhostsOf(end parameter.End) (vhosts []string) {
	for _, u := range end.URIs {
		vhosts = append(vhosts, u.ShovelVHost())
	}
	return vhosts
}

// Reads reports whether a shovel may consume from a queue: its source queue, or the queue that it declares to read an exchange.
func (t Transfer) Reads(vhost, queue string) bool {
	switch {
	case !slices.Contains(t.sourceVHosts, vhost):
		return false
	case t.sourceQueue != nil:
		return *t.sourceQueue == queue
	}
	// A shovel's buffer has the shovel's name between ": " and " -> " in its own name.
	return state.IsBuffer(queue) && strings.Contains(queue, ": "+t.Object.Name+" -> ")
}
