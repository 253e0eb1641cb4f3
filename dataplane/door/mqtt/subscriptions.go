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

// maxSubscriptions limits the subscriptions of one session.
const maxSubscriptions = 10_000

// subscription is one subscription of a session. It is immutable. A session with queues stores it as a binding, whose arguments hold its
// options.
type subscription struct {
	key    string // the binding key
	shared string // the whole filter of a shared subscription, else empty
	options
	// from is the queue that delivers its messages, or nil for a subscription without a queue.
	from *source
	// arguments are those of its binding, which another broker may have created.
	arguments door.Table
}

type options struct {
	qos                        byte
	noLocal, retainAsPublished bool
	id                         uint32 // the subscription identifier; 0: none
}

// source is a queue that the connection consumes from. Its name is the consumer's tag.
type source struct {
	queue string
	qos   byte // used for messages that no longer match a subscription; with 0, deliveries need no acknowledgement
	own   bool // the session's own queue, not that of a shared subscription
}

// The arguments of a subscription's binding. Each is omitted if it has the value that RabbitMQ's plain binding implies.
const (
	argumentQoS               = "x-mqtt-qos"
	argumentNoLocal           = "x-mqtt-no-local"
	argumentRetainAsPublished = "x-mqtt-retain-as-published"
	argumentID                = "x-mqtt-subscription-id"
	// A binding with the key markKey is a mark: it routes nothing, and records a fact about the session. argumentShared marks membership
	// in a shared subscription.
	argumentShared = state.ArgMarkShared
	markKey        = state.MarkKey
	// argumentPaired marks each queue of a session that has two.
	argumentPaired = state.ArgMarkPaired
	// argumentRetained marks the subscriptions whose retained messages the client has not acknowledged.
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

// optionsOf is the inverse of table.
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

// name identifies a subscription within its session. The two kinds cannot collide, because no binding key has a slash and every shared
// filter has one.
func (s *subscription) name() string {
	if s.shared != "" {
		return s.shared
	}
	return s.key
}

// isExact reports whether the subscription can be looked up directly by a message's routing key.
func (s *subscription) isExact() bool { return s.shared == "" && !strings.ContainsAny(s.key, "*#") }

// hides reports whether a message must be withheld although it matches: the standard excludes topics that begin with $ from filters that
// begin with a wildcard.
func (s *subscription) hides(m *message.Message) bool {
	return exchange.Reserved(m.RoutingKey) && exchange.BeginsWithWildcard(s.key)
}

// subscriptions indexes the subscriptions of a session. noLocal counts those with the option No Local.
type subscriptions struct {
	byName  map[string]*subscription
	inexact exchange.Patterns // the keys of the subscriptions that are not exact, mapped to their names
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

// sendOptions are the options with which a message is sent, combined from all subscriptions that it matches.
type sendOptions struct {
	qos               byte
	retainAsPublished bool
	ids               []uint32
}

// sendOptionsOf returns the send options for a message from a source. own says that this client has published the message. wanted is false
// if the client must not receive it.
func (all *subscriptions) sendOptionsOf(m *message.Message, from *source, own bool) (t sendOptions, wanted bool) {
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
		// A message without a queue that matched nothing is still sent, unless its topic begins with $.
		return t, !exchange.Reserved(m.RoutingKey)
	}
	t.qos = from.qos // as in RabbitMQ, every message in a session's queue goes to its client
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

// IsMarkBinding reports whether a binding to a session's queue is only a mark, and represents no subscription.
func IsMarkBinding(key string, arguments door.Table) bool {
	return marksPair(key, arguments) || key == markKey && arguments[argumentRetained] != nil
}

// marksPair reports whether a binding is the mark that the session has two queues.
func marksPair(key string, arguments door.Table) bool {
	return key == markKey && arguments[argumentPaired] != nil
}

// SubscriptionOf returns the filter and the QoS of the subscription that a binding to a session's queue represents.
func (cfg *Config) SubscriptionOf(key string, arguments door.Table, queueQoS byte) (filter string, qos byte) {
	qos = optionsOf(arguments, queueQoS).qos
	if shared, marks := arguments[argumentShared].(string); marks && key == markKey {
		return shared, qos
	}
	return cfg.filterOf(key), qos
}
