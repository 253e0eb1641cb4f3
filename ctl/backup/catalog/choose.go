package catalog

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"warren/ctl/definitions/check"
	"warren/dataplane/broker/declare"
	"warren/dataplane/message/field"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file selects the objects that a backup stores, and compares them with a cluster's to find those that a restore creates. Wanted
// objects are the backup's, present ones the cluster's, and absent ones are wanted but not present.

// OfVHosts returns the objects of some virtual hosts and their users, or all objects if vhosts is empty.
func OfVHosts(objects []Object, vhosts []string) []Object {
	if len(vhosts) == 0 {
		return objects
	}
	users := map[string]bool{}
	for _, o := range objects {
		if (o.Kind == Permission || o.Kind == TopicPermission) && slices.Contains(vhosts, o.VHost) {
			users[o.Name] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(objects), func(o Object) bool {
		if o.Kind == User || o.Kind == UserLimits {
			return !users[o.Name]
		}
		return o.Kind == Global || !slices.Contains(vhosts, o.VHost)
	})
}

// OfQueue returns the objects that one queue needs in a cluster that lacks it: the queue or the exchange that owns it, its protection, and
// its bindings with their exchanges. With newName, it returns only the declaration, without its dead letter exchange. Without hasVHost, it
// adds the virtual host and its policies.
func OfQueue(objects []Object, vhost, queue, newName string, hasVHost bool) (chosen []Object, _ error) {
	objects = slices.DeleteFunc(slices.Clone(objects), func(o Object) bool { return o.VHost != vhost })
	sources := map[string]bool{}
	// bound reports whether o is a binding to the queue, and notes its exchange in sources. A first pass fills sources before any exchange
	// is judged.
	bound := func(o Object) bool {
		if newName != "" || o.Name != queue {
			return false
		}
		b, ok := bindingOf(o)
		if ok && b.Kind == state.KindQueue {
			sources[b.Source] = true
		}
		return ok && b.Kind == state.KindQueue
	}
	for _, o := range objects {
		bound(o)
	}
	for _, o := range objects {
		wanted := false
		switch o.Kind {
		case VHost, Policy, OperatorPolicy:
			wanted = !hasVHost
		case Exchange:
			x, ok := command[*state.DeclareExchange](o)
			wanted = sources[o.Name] || ok && state.OwnQueue(x.Name, x.Type) == queue
		case Queue:
			wanted = o.Name == queue
		case QueueProtection, QueuePause:
			wanted = o.Name == queue && newName == ""
		case Binding:
			wanted = bound(o)
		}
		if !wanted {
			continue
		}
		if declaration, ok := command[*state.DeclareQueue](o); ok && newName != "" {
			declaration.Name = newName
			if err := dropDeadLettering(declaration); err != nil {
				return nil, err
			}
			data, err := state.Encode(declaration, state.Request{})
			if err != nil {
				return nil, err
			}
			o.Name, o.Commands = newName, [][]byte{data}
		}
		chosen = append(chosen, o)
	}
	return chosen, nil
}

// dropDeadLettering removes the dead letter arguments from a declaration, so that a renamed copy of a queue does not send messages to the
// original's targets a second time.
func dropDeadLettering(q *state.DeclareQueue) error {
	letters := func(key string) bool { return strings.HasPrefix(key, "x-dead-letter-") }
	if !slices.ContainsFunc(q.EquivalenceArgs, func(a state.Argument) bool { return letters(a.Key) }) {
		return nil
	}
	args, err := declare.Arguments(q.Arguments)
	if err != nil {
		return err
	}
	maps.DeleteFunc(args, func(key string, _ any) bool { return letters(key) })
	q.EquivalenceArgs = slices.DeleteFunc(q.EquivalenceArgs, func(a state.Argument) bool { return letters(a.Key) })
	q.Arguments, err = field.AppendTable(nil, args)
	return err
}

// keyOf is what identifies an object in a catalog.
func keyOf(o Object) [4]string { return [4]string{o.Kind, o.VHost, o.Name, o.Detail} }

// keysOf returns the set of the objects' keys.
func keysOf(objects []Object) map[[4]string]bool {
	keys := make(map[[4]string]bool, len(objects))
	for _, o := range objects {
		keys[keyOf(o)] = true
	}
	return keys
}

// Compare returns the wanted objects that are not present, and those that are present in another form. With overDefaults, a present object
// that is still a new cluster's default counts as absent.
func Compare(wanted, present []Object, overDefaults bool) (absent, differing []Object) {
	has := make(map[[4]string]Object, len(present))
	for _, o := range present {
		has[keyOf(o)] = o
	}
	for _, o := range wanted {
		now, exists := has[keyOf(o)]
		switch {
		case exists && sameDefinition(now, o):
		case !exists, overDefaults && isDefault(now):
			absent = append(absent, o)
		default:
			differing = append(differing, o)
		}
	}
	return absent, differing
}

// WithLimitsLifted surrounds the absent objects with objects that lift their virtual hosts' limits and then set them again, where an earlier
// attempt has restored those limits. This is needed because a backup can have more queues than its limit allows, if the limit was set after
// them.
func WithLimitsLifted(absent, wanted, present []Object) ([]Object, error) {
	declares := map[string]bool{}
	for _, o := range absent {
		declares[o.VHost] = declares[o.VHost] || o.Kind == Queue || o.Kind == Exchange
	}
	var lifted, limits []Object
	for _, o := range wanted {
		restored := func(now Object) bool { return keyOf(now) == keyOf(o) && sameDefinition(now, o) }
		if o.Kind != VHostLimits || !declares[o.VHost] || !slices.ContainsFunc(present, restored) {
			continue
		}
		lift, err := state.Encode(&state.SetVhostLimits{Vhost: o.VHost}, state.Request{})
		if err != nil {
			return nil, err
		}
		lifted = append(lifted, Object{Kind: VHostLimits, VHost: o.VHost, Commands: [][]byte{lift}})
		limits = append(limits, o)
	}
	return slices.Concat(lifted, absent, limits), nil
}

// sameDefinition reports whether two forms of an object are equal. Parameters are compared by their values alone, without a shovel's
// position.
func sameDefinition(a, b Object) bool {
	if a.Kind != Parameter {
		return slices.EqualFunc(a.Commands, b.Commands, bytes.Equal)
	}
	one, ok := command[*state.SetParameter](a)
	other, alsoOK := command[*state.SetParameter](b)
	return ok && alsoOK && one.Value == other.Value
}

// SetPositions gives the shovels among objects the positions that they had in an earlier export, and unknown ones if they
// are newer. A position must not be ahead of the messages that the backup has of the shovel's destination.
func SetPositions(objects, earlier []Object) error {
	positions := map[[4]string]*state.Position{}
	for _, o := range earlier {
		if o.Kind != Parameter {
			continue
		}
		if set, ok := command[*state.SetParameter](o); ok {
			positions[keyOf(o)] = set.Position
		}
	}
	for i, o := range objects {
		if o.Kind != Parameter {
			continue
		}
		set, ok := command[*state.SetParameter](o)
		if !ok || set.Position == nil {
			continue
		}
		inStream := set.Position.Source != "" // only a position in a stream names its source
		set.Position = positions[keyOf(o)]
		if set.Position == nil && inStream {
			_, name, _ := check.ShovelSource(set)
			set.Position = new(state.UnknownPosition(name))
		}
		data, err := state.Encode(set, state.Request{})
		if err != nil {
			return err
		}
		objects[i].Commands = [][]byte{data}
	}
	return nil
}

const defaultUser = "guest"

// isDefault reports whether an object is as a new cluster creates it by itself: a plain virtual host, the user guest, or guest's
// permission.
func isDefault(o Object) bool {
	if v, ok := command[*state.PutVhost](o); ok {
		return (v.Description == "" || v.Description == "Default virtual host") && len(v.Tags) == 0 && v.DefaultQueueType == ""
	}
	if u, ok := command[*state.PutUser](o); ok {
		return u.User.Name == defaultUser && u.User.CheckPassword(defaultUser) && slices.Contains(u.User.Tags, "administrator")
	}
	if p, ok := command[*state.SetPermission](o); ok {
		return p.Permission == state.Permission{User: defaultUser, Vhost: "/", Configure: ".*", Write: ".*", Read: ".*"}
	}
	return false
}

// KeepsDefaultUser reports whether the user guest with its well-known password is present, and not wanted.
func KeepsDefaultUser(wanted, present []Object) bool {
	isGuest := func(o Object) bool { return o.Kind == User && o.Name == defaultUser }
	i := slices.IndexFunc(present, isGuest)
	if i < 0 || slices.ContainsFunc(wanted, isGuest) {
		return false
	}
	put, ok := command[*state.PutUser](present[i])
	return ok && put.User.CheckPassword(defaultUser)
}

// HasDefaultAdministrator reports whether guest is among the objects as a new cluster has it.
func HasDefaultAdministrator(all []Object) bool {
	return slices.ContainsFunc(all, func(o Object) bool { return o.Kind == User && isDefault(o) })
}

// HasExtraGuestPermission reports whether guest has a new cluster's default permission in "/" although the restore does not want it. That applies
// only if the wanted objects include that virtual host, or whole says that they are a whole cluster's. known reports whether all, the
// backup's objects, include the user guest.
func HasExtraGuestPermission(all, wanted, present []Object, whole bool) (surplus, known bool) {
	permits := func(o Object) bool { return o.Kind == Permission && o.VHost == "/" && o.Name == defaultUser }
	covered := whole || slices.ContainsFunc(wanted, func(o Object) bool { return o.Kind == VHost && o.VHost == "/" })
	surplus = covered && !slices.ContainsFunc(wanted, permits) &&
		slices.ContainsFunc(present, func(o Object) bool { return permits(o) && isDefault(o) })
	return surplus, slices.ContainsFunc(all, func(o Object) bool { return o.Kind == User && o.Name == defaultUser })
}

// IsPolicy reports whether an object is a policy or an operator policy.
func IsPolicy(o Object) bool { return o.Kind == Policy || o.Kind == OperatorPolicy }

// IsTransientQueue reports whether an object is a queue that is not durable.
func IsTransientQueue(o Object) bool {
	if o.Kind != Queue {
		return false
	}
	declaration, ok := command[*state.DeclareQueue](o)
	return ok && !declaration.Durable
}

// WithNodes returns the objects with the node names in their policies replaced according to mapping. unused lists the old names in mapping
// that no policy has.
func WithNodes(objects []Object, mapping map[string]string) (mapped []Object, unused []string, _ error) {
	mapped, unused = slices.Clone(objects), slices.Sorted(maps.Keys(mapping))
	for i, o := range objects {
		if !IsPolicy(o) {
			continue
		}
		set, ok := command[*state.SetPolicy](o)
		if !ok {
			continue
		}
		d := set.Policy.Definition
		_, _, nodes := d.Placement()
		if !slices.ContainsFunc(nodes, func(node string) bool { return mapping[node] != "" }) {
			continue
		}
		unused = slices.DeleteFunc(unused, func(old string) bool { return slices.Contains(nodes, old) })
		names, err := json.Marshal(check.MapNodes(nodes, mapping))
		if err != nil {
			return nil, nil, err
		}
		d[slices.IndexFunc(d, func(e policy.Entry) bool { return e.Key == "ha-params" })].Value = string(names)
		data, err := state.Encode(set, state.Request{})
		if err != nil {
			return nil, nil, err
		}
		mapped[i].Commands = [][]byte{data}
	}
	return mapped, unused, nil
}

// IsTransfer reports whether an object is a shovel or a federation upstream.
func IsTransfer(o Object) bool {
	return o.Kind == Parameter && (o.Detail == parameter.ComponentShovel || o.Detail == parameter.ComponentUpstream)
}

// StartsPublishing reports whether the cluster itself begins to publish to queues once the object exists.
func StartsPublishing(o Object) bool {
	if b, ok := bindingOf(o); ok {
		return b.Source == state.EventExchange || b.Source == state.TraceExchange
	}
	return o.Kind == Tracing || IsTransfer(o)
}

// QueuesOf returns the names of the queues that a shovel reads from or writes to; none for another object.
func QueuesOf(o Object) (names []string) {
	set, ok := command[*state.SetParameter](o)
	if !ok || set.Component != parameter.ComponentShovel {
		return nil
	}
	s, err := parameter.ParseShovel(set.Value)
	if err != nil {
		return nil // a shovel that cannot be parsed does not run
	}
	for _, name := range []*string{s.Source.Queue, s.Destination.Queue} {
		if name != nil {
			names = append(names, *name)
		}
	}
	return names
}
