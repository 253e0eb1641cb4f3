package catalog

import (
	"net"
	"slices"
	"strings"

	"warren/dataplane/broker/declare"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Gaps returns the wanted objects without which a message could miss a queue, and that are not present in a form that
// does their job.
func Gaps(wanted, present []Object) (gaps []Object) {
	has := make(map[[4]string]Object, len(present))
	for _, o := range present {
		has[keyOf(o)] = o
	}
	for _, o := range wanted {
		now, exists := has[keyOf(o)]
		unfit := exists && !same(o, now) && !standsIn(now, o)
		missing := !exists && routes(o) && !succeeded(o, present)
		if unfit || missing {
			gaps = append(gaps, o)
		}
	}
	return gaps
}

// routes reports whether an object decides where messages go that move on.
func routes(o Object) bool {
	if !IsPolicy(o) {
		return o.Kind == Queue || o.Kind == Exchange || o.Kind == Binding && !Publishes(o)
	}
	set, ok := command[*state.SetPolicy](o)
	if !ok {
		return true
	}
	_, letters := set.Policy.Definition.Raw("dead-letter-exchange")
	_, alternate := set.Policy.Definition.Raw("alternate-exchange")
	return letters || alternate
}

// standsIn reports whether an object that differs from the wanted one routes or keeps messages in the same way.
func standsIn(now, wanted Object) bool {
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
	return (&state.Queue{Compared: q.Compared}).DeclaredType() == state.Stream
}

// DeclaredQueue returns the queue that comes with an object: itself, or an exchange's own.
func DeclaredQueue(o Object) (name string, ok bool) {
	if o.Kind != Exchange {
		return o.Name, o.Kind == Queue
	}
	if x, ok := command[*state.DeclareExchange](o); ok {
		name = state.OwnQueue(x.Name, x.Type)
	}
	return name, name != ""
}

// Transfer is where a shovel or an upstream may take and put messages. Any address may lead to its own cluster.
type Transfer struct {
	Object Object
	// VHosts are those of both ends, and its own.
	VHosts []string
	// Near are those of them that are surely of its own cluster, or at least of its machine.
	Near []string
	// Local: it reads a queue, by an address that means its own cluster.
	Local bool

	sourceVHosts []string
	sourceQueue  *string
}

// TransferOf describes a shovel or an upstream. ok is false for another object, and for a shovel that cannot run.
func TransferOf(o Object) (t Transfer, ok bool) {
	if !Transfers(o) {
		return t, false
	}
	t = Transfer{Object: o, VHosts: []string{o.VHost}, Near: []string{o.VHost}}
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
		return !u.Local && u.Host != "localhost" && !net.ParseIP(u.Host).IsLoopback()
	})
	t.Near = append(t.Near, vhostsOf(parameter.End{URIs: near})...)
	t.Local = s.Source.Queue != nil && !slices.ContainsFunc(s.Source.URIs, func(u parameter.URI) bool { return !u.Local })
	return t, true
}

func vhostsOf(end parameter.End) (vhosts []string) {
	for _, u := range end.URIs {
		vhosts = append(vhosts, u.ShovelVHost())
	}
	return vhosts
}

// Reads reports whether a shovel may take messages from a queue: the one that it names, or its own.
func (t Transfer) Reads(vhost, queue string) bool {
	switch {
	case !slices.Contains(t.sourceVHosts, vhost):
		return false
	case t.sourceQueue != nil:
		return *t.sourceQueue == queue
	}
	return state.IsBuffer(queue) && strings.Contains(queue, ": "+t.Object.Name+" -> ")
}
