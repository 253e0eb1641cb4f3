package mqtt

import (
	"maps"
	"slices"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/metadata/state"
)

// maxSubscriptions is how many a session may have.
const maxSubscriptions = 10_000

// subscription is immutable. A session with queues keeps it as a binding, whose arguments are its options.
type subscription struct {
	key    string // of its binding
	shared string // the whole filter of a shared subscription, else empty
	options
	// from is the queue that brings its messages; nil: the device listens.
	from *source
	// arguments are those of its binding, which another broker may have made.
	arguments door.Table
}

type options struct {
	qos                        byte
	noLocal, retainAsPublished bool
	id                         uint32 // 0: none
}

// source is a queue that the connection consumes from. Its name is the consumer's tag.
type source struct {
	queue string
	qos   byte // of messages that match no subscription any more; with 0 the broker does not wait for acknowledgements
	own   bool // the session's, not a group's
}

// The arguments of a subscription's binding. Each is left out where it says what RabbitMQ's plain binding does.
const (
	argumentQoS               = "x-mqtt-qos"
	argumentNoLocal           = "x-mqtt-no-local"
	argumentRetainAsPublished = "x-mqtt-retain-as-published"
	argumentID                = "x-mqtt-subscription-id"
	// argumentShared is in a binding with the key sharedMark, which only notes that the session is in a group.
	argumentShared = state.ArgMarkShared
	sharedMark     = state.MarkKey
	// argumentPaired is in such a binding of each queue of a session that has two.
	argumentPaired = state.ArgMarkPaired
	// argumentRetained is in such a binding while retained messages are owed.
	argumentRetained = state.ArgMarkRetained
)

// table returns the arguments for a binding to the queue of a QoS.
func (o options) table(queueQoS byte) door.Table {
	t := door.Table{}
	if o.qos != queueQoS {
		t[argumentQoS] = int64(o.qos)
	}
	if o.noLocal {
		t[argumentNoLocal] = true
	}
	if o.retainAsPublished {
		t[argumentRetainAsPublished] = true
	}
	if o.id != 0 {
		t[argumentID] = int64(o.id)
	}
	if len(t) == 0 {
		return nil
	}
	return t
}

// optionsOf is the opposite of table.
func optionsOf(t door.Table, queueQoS byte) options {
	o := options{qos: queueQoS, noLocal: t[argumentNoLocal] == true, retainAsPublished: t[argumentRetainAsPublished] == true}
	if qos, ok := t[argumentQoS].(int64); ok && queueQoS > 0 && qos >= 0 && qos <= 2 {
		o.qos = byte(qos)
	}
	if id, ok := t[argumentID].(int64); ok && id > 0 && id <= packet.MaxSize {
		o.id = uint32(id)
	}
	return o
}

// name tells a subscription from the others of its session. No binding key has a slash, and every shared filter has.
func (s *subscription) name() string {
	if s.shared != "" {
		return s.shared
	}
	return s.key
}

// isExact reports whether the subscription is found by a message's routing key.
func (s *subscription) isExact() bool { return s.shared == "" && !strings.ContainsAny(s.key, "*#") }

// hides reports whether the standard keeps a message from a subscription although their keys match.
func (s *subscription) hides(m *message.Message) bool {
	return exchange.Reserved(m.RoutingKey) && exchange.BeginsWithWildcard(s.key)
}

// subscriptions are those of a session.
type subscriptions struct {
	byName  map[string]*subscription
	inexact exchange.Patterns // under their names
	noLocal int
}

func (all *subscriptions) put(s *subscription) {
	all.remove(s.name())
	if all.byName == nil {
		all.byName = map[string]*subscription{}
	}
	all.byName[s.name()] = s
	if !s.isExact() {
		all.inexact.Add(s.key, s.name())
	}
	if s.noLocal {
		all.noLocal++
	}
}

func (all *subscriptions) remove(name string) {
	s := all.byName[name]
	if s == nil {
		return
	}
	delete(all.byName, name)
	if !s.isExact() {
		all.inexact.Remove(s.key, name)
	}
	if s.noLocal {
		all.noLocal--
	}
}

// terms are those on which a message is sent: the best of all subscriptions that it matches.
type terms struct {
	qos               byte
	retainAsPublished bool
	ids               []uint32
}

// termsOf finds the terms of a message from a source; wanted is false if the client must not get it. own: it has published it.
func (all *subscriptions) termsOf(m *message.Message, from *source, own bool) (t terms, wanted bool) {
	matched := false
	consider := func(s *subscription) {
		matched = true
		if own && s.noLocal {
			return
		}
		wanted = true
		t.qos, t.retainAsPublished = max(t.qos, s.qos), t.retainAsPublished || s.retainAsPublished
		if s.id != 0 {
			t.ids = append(t.ids, s.id)
		}
	}
	if s := all.byName[m.RoutingKey]; s != nil && s.isExact() && s.from == from {
		consider(s)
	}
	all.inexact.Match(m.RoutingKey, func(name string) {
		if s := all.byName[name]; s.from == from && !s.hides(m) {
			consider(s)
		}
	})
	switch {
	case matched:
		return t, wanted
	case from == nil:
		return t, !exchange.Reserved(m.RoutingKey)
	}
	t.qos = from.qos // as in RabbitMQ, whatever is in a session's queue goes to its client
	return t, true
}

// describe lists the subscriptions for operators.
func (all *subscriptions) describe(cfg *Config) []any {
	list := []any{}
	for _, name := range slices.Sorted(maps.Keys(all.byName)) {
		s := all.byName[name]
		filter := s.shared
		if filter == "" {
			filter = cfg.filterOf(s.key)
		}
		list = append(list, door.Table{"filter": filter, "qos": int64(s.qos)})
	}
	return list
}

// IsNote reports whether a binding to a session's queue stands for no subscription.
func IsNote(key string, arguments door.Table) bool {
	return marksPair(key, arguments) || key == sharedMark && arguments[argumentRetained] != nil
}

// marksPair reports whether such a binding notes that the session has two queues.
func marksPair(key string, arguments door.Table) bool {
	return key == sharedMark && arguments[argumentPaired] != nil
}

// SubscriptionOf is the subscription that a binding to a session's queue for a QoS stands for.
func (cfg *Config) SubscriptionOf(key string, arguments door.Table, queueQoS byte) (filter string, qos byte) {
	qos = optionsOf(arguments, queueQoS).qos
	if shared, marks := arguments[argumentShared].(string); marks && key == sharedMark {
		return shared, qos
	}
	return cfg.filterOf(key), qos
}
