package catalog

import (
	"cmp"
	"slices"

	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Feeds reports whether messages begin to arrive in queues once the object exists, without a client's doing.
func Feeds(o Object) bool {
	if o.Kind == Binding {
		if _, replays := command[*state.ReplayHistory](o); replays {
			return true
		}
	}
	return Publishes(o)
}

// BindsExchange reports whether an object is a binding that leads to an exchange.
func BindsExchange(o Object) bool {
	b, ok := bindingOf(o)
	return ok && b.Kind == state.KindExchange
}

// SourceOf returns the exchange from which a binding leads.
func SourceOf(o Object) (exchange string, ok bool) {
	b, ok := bindingOf(o)
	return b.Source, ok
}

// Without returns the objects that are not among others.
func Without(objects, others []Object) []Object {
	gone := map[[4]string]bool{}
	for _, o := range others {
		gone[keyOf(o)] = true
	}
	return slices.DeleteFunc(objects, func(o Object) bool { return gone[keyOf(o)] })
}

// Twin is a shovel or an upstream that both a backup and a cluster have.
type Twin struct {
	// Object is the backup's.
	Object       Object
	Saved, There *state.SetParameter
}

// Twins returns the wanted shovels and upstreams that are present.
func Twins(wanted, present []Object) (twins []Twin) {
	has := map[[4]string]Object{}
	for _, o := range present {
		if Transfers(o) {
			has[keyOf(o)] = o
		}
	}
	for _, o := range wanted {
		if now, exists := has[keyOf(o)]; exists {
			saved, ok := command[*state.SetParameter](o)
			there, alsoOK := command[*state.SetParameter](now)
			if ok && alsoOK {
				twins = append(twins, Twin{o, saved, there})
			}
		}
	}
	return twins
}

// Orphans reports whether the cluster's twin does not use the queues that the backup's had at other brokers.
func (t Twin) Orphans() bool {
	if t.Saved.Site == "" || t.Saved.Site == t.There.Site {
		return false
	}
	if t.Saved.Component == parameter.ComponentUpstream {
		return true
	}
	s, err := parameter.ParseShovel(t.Saved.Value)
	remote := func(u parameter.URI) bool { return !u.Local }
	return err == nil && s.Source.Exchange != nil && slices.ContainsFunc(s.Source.URIs, remote)
}

// WithSavedSite is the cluster's twin under the site of the backup's.
func (t Twin) WithSavedSite() (Object, error) {
	set := *t.There
	set.Site, set.Position = t.Saved.Site, nil
	data, err := state.Encode(&set, state.Request{})
	o := t.Object
	o.Commands = [][]byte{data}
	return o, err
}

// Stream names the stream in which the backup's shovel has a position. local: its address means its own cluster.
func (t Twin) Stream() (vhost, name string, local, ok bool) {
	if t.Saved.Component != parameter.ComponentShovel || t.Saved.Position == nil || t.Saved.Position.Source == "" {
		return "", "", false, false
	}
	s, err := parameter.ParseShovel(t.Saved.Value)
	if err != nil || s.Source.Queue == nil || len(s.Source.URIs) == 0 ||
		*t.Saved.Position == state.UnknownPosition(*s.Source.Queue) {
		return "", "", false, false
	}
	u := s.Source.URIs[0]
	if u.Local && !u.HasVHost {
		return t.Saved.Vhost, *s.Source.Queue, true, true
	}
	return cmp.Or(u.VHost, "/"), *s.Source.Queue, u.Local, true
}
