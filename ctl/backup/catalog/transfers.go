package catalog

import (
	"slices"
	"strings"

	"warren/ctl/definitions/check"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file compares the shovels and federation upstreams of a backup with those of the cluster that is restored. A buffer is the queue
// through which a shovel or link reads an exchange. A shovel's buffer has a name that begins with "shovel: NAME -> SITE:".

// FeedsQueues reports whether creating the object makes messages arrive in queues without any client publishing.
func FeedsQueues(o Object) bool {
	if o.Kind == Binding {
		if _, replays := command[*state.ReplayHistory](o); replays {
			return true
		}
	}
	return StartsPublishing(o)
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

// Without returns the objects that are not among others. It reuses the memory of objects.
func Without(objects, others []Object) []Object {
	gone := keysOf(others)
	return slices.DeleteFunc(objects, func(o Object) bool { return gone[keyOf(o)] })
}

// TransferPair is a shovel or an upstream that both a backup and a cluster have under one name. The two versions are called twins. A twin's
// site is the cluster name that it puts into the names of the queues that it declares.
type TransferPair struct {
	// Object and Saved are the backup's version. Current is the cluster's.
	Object         Object
	Saved, Current *state.SetParameter
}

// PairTransfers returns the wanted shovels and upstreams that are present.
func PairTransfers(wanted, present []Object) (twins []TransferPair) {
	has := map[[4]string]Object{}
	for _, o := range present {
		if IsTransfer(o) {
			has[keyOf(o)] = o
		}
	}
	for _, o := range wanted {
		if now, exists := has[keyOf(o)]; exists {
			saved, ok := command[*state.SetParameter](o)
			there, alsoOK := command[*state.SetParameter](now)
			if ok && alsoOK {
				twins = append(twins, TransferPair{o, saved, there})
			}
		}
	}
	return twins
}

// OrphansRemoteQueues reports whether the cluster's twin does not use the queues that the backup's had at other brokers.
func (t TransferPair) OrphansRemoteQueues() bool {
	if t.Saved.Site == "" || t.Saved.Site == t.Current.Site {
		return false
	}
	if t.Saved.Component == parameter.ComponentUpstream {
		return true
	}
	s, err := parameter.ParseShovel(t.Saved.Value)
	// An IsLocal URI names no host, and so means the shovel's own cluster.
	remote := func(u parameter.URI) bool { return !u.IsLocal }
	return err == nil && s.Source.Exchange != nil && slices.ContainsFunc(s.Source.URIs, remote)
}

// WithSavedProgress returns the cluster's twin with the backup's site. If positioned, it also gets the backup's stream position, or an unknown
// position if the two definitions differ.
func (t TransferPair) WithSavedProgress(positioned bool) (Object, error) {
	set := *t.Current
	set.Site, set.Position = t.Saved.Site, nil
	_, name, _ := check.ShovelSource(t.Current)
	switch {
	case !positioned:
	case t.Saved.Value == t.Current.Value:
		set.Position = t.Saved.Position
	case name != "" && t.Saved.Position != nil && t.Saved.Position.Source != "":
		set.Position = new(state.UnknownPosition(name))
	}
	data, err := state.Encode(&set, state.Request{})
	o := t.Object
	o.Commands = [][]byte{data}
	return o, err
}

// Stream names the stream in which the backup's shovel has a position, even an unknown one. local is true if the shovel's address names its
// own cluster.
func (t TransferPair) Stream() (vhost, name string, local, ok bool) {
	vhost, name, local = check.ShovelSource(t.Saved)
	return vhost, name, local, name != "" && t.Saved.Position != nil && t.Saved.Position.Source != ""
}

// UnknownOffset returns the source of a shovel whose position is unknown, unless the objects show that it is no stream.
func UnknownOffset(shovel Object, objects []Object) (source string, unknown bool) {
	set, ok := command[*state.SetParameter](shovel)
	if !ok || set.Position == nil {
		return "", false
	}
	vhost, name, local := check.ShovelSource(set)
	isStream := func(o Object) bool {
		if o.Kind != Queue || o.VHost != vhost || o.Name != name {
			return false
		}
		q, ok := command[*state.DeclareQueue](o)
		return ok && declaresStream(q)
	}
	return name, *set.Position == state.UnknownPosition(name) && (!local || slices.ContainsFunc(objects, isStream))
}

// exchangeVHost returns the virtual host in which a shovel reads an exchange of its own cluster, or "" if it reads none.
func exchangeVHost(p *state.SetParameter) string {
	if p.Component != parameter.ComponentShovel {
		return ""
	}
	s, err := parameter.ParseShovel(p.Value)
	if err != nil || s.Source.Exchange == nil || len(s.Source.URIs) == 0 || !s.Source.URIs[0].IsLocal {
		return ""
	}
	return s.Source.URIs[0].ShovelVHost()
}

// ReadsAsSaved reports whether both twins read a local exchange in the same virtual host, or neither does. Only then does the cluster's
// twin find the queue that the backup's had.
func (t TransferPair) ReadsAsSaved() bool { return exchangeVHost(t.Saved) == exchangeVHost(t.Current) }

// LocalBuffer returns the queue among objects through which the backup's shovel read an exchange of its own cluster. named is true if the
// queue's name contains the cluster's name, as in releases before 0.3.
func (t TransferPair) LocalBuffer(objects []Object) (queue string, named bool) {
	vhost := exchangeVHost(t.Saved)
	if vhost == "" {
		return "", false
	}
	prefix := state.ShovelBuffer + t.Saved.Name + " -> "
	plain, tagged := state.PlainSite(t.Saved.Site) // a user's permissions may allow only the plain name
	for _, o := range objects {
		site, is := strings.CutPrefix(o.Name, prefix)
		switch {
		case !is || o.Kind != Queue || o.VHost != vhost:
		case strings.HasPrefix(site, t.Saved.Site+":"), tagged && strings.HasPrefix(site, plain+":"):
			return o.Name, true
		case strings.HasPrefix(site, "(local):"):
			queue = o.Name
		}
	}
	return queue, false
}

// SupersededBindings returns the backup's bindings that the cluster lacks, and that lead to the queue of a shovel or link which has other bindings
// now. Restoring them would make the shovel or link forward messages that it no longer should. resumed says that an earlier attempt may
// have made only some of a link's bindings.
func SupersededBindings(wanted, present []Object, resumed bool) []Object {
	// bound has the buffers whose present bindings supersede those of the backup.
	bound := map[[2]string]bool{}
	for _, o := range present {
		if o.Kind == Binding && state.IsBuffer(o.Name) {
			bound[[2]string{o.VHost, o.Name}] = !resumed || strings.HasPrefix(o.Name, state.ShovelBuffer)
		}
	}
	// edited has the twins that now read another source. The bindings of their buffers are superseded too.
	edited := slices.DeleteFunc(PairTransfers(wanted, present), func(t TransferPair) bool {
		return state.SourceBindingOf(t.Saved.Value) == state.SourceBindingOf(t.Current.Value)
	})
	return slices.DeleteFunc(Without(slices.Clone(wanted), present), func(o Object) bool {
		owns := func(t TransferPair) bool {
			return exchangeVHost(t.Saved) == o.VHost && strings.HasPrefix(o.Name, state.ShovelBuffer+t.Saved.Name+" -> ") &&
				strings.HasSuffix(o.Name, ":"+t.Saved.Vhost)
		}
		return o.Kind != Binding || !bound[[2]string{o.VHost, o.Name}] && !slices.ContainsFunc(edited, owns)
	})
}

// SourceURIs returns the addresses from which a shovel or an upstream takes messages. It returns none for another object, and for a
// definition that cannot be read, because such a definition does not run.
func SourceURIs(o Object) []parameter.URI {
	set, ok := command[*state.SetParameter](o)
	if !ok {
		return nil
	}
	if set.Component == parameter.ComponentShovel {
		s, _ := parameter.ParseShovel(set.Value)
		return s.Source.URIs
	}
	uris, _ := parameter.Addresses(set.Component, set.Value)
	return uris
}

// IsHeld reports whether an object is a shovel or an upstream that waits for an operator to start it.
func IsHeld(o Object) bool {
	if !IsTransfer(o) {
		return false
	}
	set, ok := command[*state.SetParameter](o)
	return ok && set.Held
}

// WithHold returns a shovel or an upstream that is held once it is created, or with false one that runs.
func WithHold(o Object, held bool) (Object, error) {
	set, ok := command[*state.SetParameter](o)
	if !ok || set.Held == held {
		return o, nil
	}
	set.Held = held
	data, err := state.Encode(set, state.Request{})
	o.Commands = [][]byte{data}
	return o, err
}
