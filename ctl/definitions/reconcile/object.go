package reconcile

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"iter"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// This file identifies the objects of a file and of the metadata in one way, so that the two can be matched.

// The kinds of objects. A runtime parameter's kind is its component, such as "shovel". The kinds are part of the stored hashes, and so
// must never change.
const (
	kindUser            = "user"
	kindGlobal          = "global parameter"
	kindVHost           = "vhost"
	kindLimits          = "limits"
	kindPermission      = "permission"
	kindTopicPermission = "topic permission"
	kindPolicy          = "policy"
	kindOperatorPolicy  = "operator policy"
	kindExchange        = "exchange"
	kindQueue           = "queue"
	kindBinding         = "binding"
)

// object is the identity of something that a file can define.
type object struct {
	vhost, kind string
	// name is the source of a binding, and the user of a permission.
	name string
	// target is the destination of a binding, and the exchange of a topic permission.
	target string
	// The remaining fields are set only for a binding. arguments is JSON, because a file cannot tell the widths of AMQP's numbers apart.
	targetKind, routingKey, arguments string
}

func bindingObject(b info.Binding) object {
	return object{
		vhost: b.VHost, kind: kindBinding, name: b.Source, target: b.Destination, targetKind: b.DestinationKind,
		routingKey: string([]rune(b.RoutingKey)), // an export replaces the bytes that are not UTF-8 in the same way
		arguments:  jsonText(b.Arguments),
	}
}

// ends returns the source and the destination of a binding.
func (o object) ends() [2]object {
	return [2]object{{vhost: o.vhost, kind: kindExchange, name: o.name}, {vhost: o.vhost, kind: o.targetKind, name: o.target}}
}

// label returns the object's name for people.
func (o object) label() string {
	switch {
	case o.kind == kindBinding && o.targetKind == kindExchange:
		return fmt.Sprintf("%s -> exchange %s '%s'", o.name, o.target, o.routingKey)
	case o.kind == kindBinding:
		return fmt.Sprintf("%s -> %s '%s'", o.name, o.target, o.routingKey)
	case o.kind == kindTopicPermission:
		return o.name + " on " + o.target
	}
	return o.name
}

// String names the object in a refusal or a note.
func (o object) String() string {
	switch o.kind {
	case kindUser, kindGlobal, kindVHost:
		return fmt.Sprintf("%s '%s'", o.kind, o.name)
	case kindBinding, kindTopicPermission:
		return fmt.Sprintf("%s %s in vhost '%s'", o.kind, o.label(), o.vhost)
	case kindLimits:
		return fmt.Sprintf("limits of vhost '%s'", o.vhost)
	}
	return fmt.Sprintf("%s '%s' in vhost '%s'", o.kind, o.name, o.vhost)
}

// hash stands for the object in the list of its virtual host.
func (o object) hash() uint64 {
	return hashOf(o.kind, o.name, o.target, o.targetKind, o.routingKey, o.arguments)
}

// hashOf returns the first eight bytes of the SHA-256 of the parts, each preceded by its length.
func hashOf(parts ...string) uint64 {
	var text []byte
	for _, part := range parts {
		text = append(binary.AppendUvarint(text, uint64(len(part))), part...)
	}
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

// belongsToBroker reports whether the broker creates and removes the object for itself, as it does with the predeclared exchanges and with
// the queues of shovels, federation links and MQTT sessions. Exports contain some of these objects.
func (o object) belongsToBroker() bool {
	switch o.kind {
	case kindQueue:
		return declare.BelongsToBroker(o.name)
	case kindExchange:
		return o.name == "" || strings.HasPrefix(o.name, "amq.") || strings.HasPrefix(o.name, state.FederationBuffer)
	case kindBinding:
		ofLink := strings.HasPrefix(o.name, state.FederationBuffer) || strings.HasPrefix(o.target, state.FederationBuffer)
		return ofLink || (o.targetKind == kindQueue && declare.BelongsToBroker(o.target))
	}
	return o.kind == state.ComponentAdoption
}

// isPrunable reports whether the object is of a sort that is listed when it is applied, and pruned when it has left the file.
func (o object) isPrunable() bool {
	return o.kind != kindUser && o.kind != kindGlobal && o.kind != kindVHost && !o.belongsToBroker()
}

// userRecord is a user together with the user's limits, which a file defines in one entry.
type userRecord struct {
	user   *state.User
	limits *state.Limits
}

// objectsOf yields the users, the global parameters and the objects of some virtual hosts, each with its record. Records are immutable, so
// an object is unchanged if two states give equal values for it. Bindings that differ only in the widths of their numbers are one object,
// which is yielded once for each of them. Policies come by ascending priority.
func objectsOf(s *state.State, vhosts []string) iter.Seq2[object, any] {
	return func(yield func(object, any) bool) {
		wanted := true
		add := func(o object, record any) { wanted = wanted && yield(o, record) }
		for _, u := range s.Users() {
			add(object{kind: kindUser, name: u.Name}, userRecord{u, s.UserLimits(u.Name)})
		}
		for _, g := range s.Globals() {
			if !admin.IsInternalParameter(g.Name) {
				add(object{kind: kindGlobal, name: g.Name}, g)
			}
		}
		topics := map[string][]*state.TopicPermission{}
		for _, p := range s.TopicPermissions() {
			topics[p.Vhost] = append(topics[p.Vhost], p)
		}
		for _, vhost := range vhosts {
			addTopology(s, vhost, add)
			for _, p := range s.Permissions(vhost) {
				add(object{vhost: vhost, kind: kindPermission, name: p.User}, p)
			}
			for _, p := range topics[vhost] {
				add(object{vhost: vhost, kind: kindTopicPermission, name: p.User, target: p.Exchange}, p)
			}
		}
	}
}

// addTopology passes a virtual host and its objects to add, except the permissions.
func addTopology(s *state.State, vhost string, add func(object, any)) {
	v, exists := s.Vhost(vhost)
	if !exists {
		return
	}
	add(object{vhost: vhost, kind: kindVHost, name: vhost}, v)
	for _, p := range s.Parameters(vhost) {
		add(object{vhost: vhost, kind: p.Component, name: p.Name}, p)
	}
	for _, q := range s.VhostQueues(vhost) {
		add(object{vhost: vhost, kind: kindQueue, name: q.Name}, q)
	}
	for _, b := range s.Bindings(vhost) {
		add(bindingObject(info.Binding{
			VHost: vhost, Source: b.Source, Destination: b.Destination, DestinationKind: string(b.Kind), RoutingKey: b.RoutingKey,
			Arguments: field.DescribeTable(b.Arguments),
		}), b)
	}
	for _, x := range s.Exchanges(vhost) {
		add(object{vhost: vhost, kind: kindExchange, name: x.Name}, x)
	}
	for _, p := range s.Policies(vhost, false) {
		add(object{vhost: vhost, kind: kindPolicy, name: p.Name}, p)
	}
	for _, p := range s.Policies(vhost, true) {
		add(object{vhost: vhost, kind: kindOperatorPolicy, name: p.Name}, p)
	}
	if limits := s.VhostLimits(vhost); limits != nil {
		add(object{vhost: vhost, kind: kindLimits}, limits)
	}
}
