package adopt

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"warren/dataplane/base/info"
	"warren/dataplane/door/mqtt"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// This file moves MQTT sessions. In both clusters a session consists of queues and bindings, which move like any others. Only the options
// of a subscription are stored differently, and have to be translated (adoption.md, MQTT).

const (
	// bindingKey is the argument by which a subscription of MQTT 5 is known in RabbitMQ.
	bindingKey = "x-binding-key"
	// largestID is the largest subscription identifier that is looked for. Each further one costs time, and makes a wrong match likelier.
	largestID = 10_000
	// maxCachedOptions limits the size of a node's cache of subscription options.
	maxCachedOptions = 1 << 18
)

// isQoS0Subscriber reports whether a queue stands for a connected subscriber with QoS 0. It holds nothing, and RabbitMQ does not always
// list it as exclusive.
func (q queue) isQoS0Subscriber() bool {
	return q.Type == "MQTT QoS 0" || q.Type == "rabbit_mqtt_qos0_queue"
}

// isMQTTSubscription reports whether a binding is the subscription of an MQTT session.
func (b binding) isMQTTSubscription() bool {
	return b.DestinationKind == string(state.KindQueue) && state.IsSessionQueue(b.Destination)
}

// options are the options of an MQTT subscription that persist after its SUBSCRIBE, except the QoS, which follows from the queue. known is
// false if they could not be determined.
type options struct {
	noLocal, retainAsPublished bool
	id                         uint32
	known                      bool
}

// optionsIn finds the options of a subscription in the key by which the HTTP API names its binding. The API leaves them out of the
// arguments, since they are an Erlang record. But the key ends with a hash of all arguments, and there are few options to try.
func optionsIn(b binding, qos uint32) options {
	digest, err := base64.RawURLEncoding.DecodeString(b.Key[strings.LastIndexByte(b.Key, '~')+1:])
	if err != nil || len(digest) != 4 {
		return options{}
	}
	want := termHash(binary.BigEndian.Uint32(digest))
	// The hash is Erlang's phash2. starts holds its state after the record's fields up to the subscription identifier, for each combination
	// of options, and flags holds the corresponding options.
	var starts []termHash
	var flags []options
	for _, o := range []options{{}, {noLocal: true}, {retainAsPublished: true}, {noLocal: true, retainAsPublished: true}} {
		h := termHash(0).tuple(6).atom("mqtt_subscription_opts").number(qos)
		h = h.atom(strconv.FormatBool(o.noLocal)).atom(strconv.FormatBool(o.retainAsPublished))
		for retainHandling := range uint32(3) {
			starts, flags = append(starts, h.number(retainHandling)), append(flags, o)
		}
	}
	for id := range uint32(largestID + 1) {
		for i, start := range starts {
			h := start.number(id)
			if id == 0 {
				h = start.atom("undefined")
			}
			if h.tuple(3).binary(bindingKey).atom("longstr").binary(b.RoutingKey).end() == want {
				return options{flags[i].noLocal, flags[i].retainAsPublished, id, true}
			}
		}
	}
	return options{}
}

// optionsCache caches the results of optionsIn, so that clients do not wait for the search during a cutover.
type optionsCache struct {
	mu    sync.Mutex
	found map[search]options
}

type search struct {
	key string
	qos uint32
}

// optionsOf is optionsIn with a cache.
func (s *optionsCache) optionsOf(b binding) options {
	asked := search{key: b.Key}
	if strings.HasSuffix(b.Destination, "qos1") {
		asked.qos = 1
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	o, done := s.found[asked]
	if done {
		return o
	}
	o = optionsIn(b, asked.qos)
	if s.found == nil || len(s.found) >= maxCachedOptions {
		s.found = map[search]options{}
	}
	if o.id > 0 || !o.known { // options without an identifier are found quickly, and need no cache
		s.found[asked] = o
	}
	return o
}

// translate gives RabbitMQ's subscriptions of MQTT 5 the arguments that they have in Warren.
func (s *optionsCache) translate(ctx context.Context, all []binding) error {
	for i, b := range all {
		if !b.isMQTTSubscription() || len(b.Arguments) != 1 || b.Arguments[0].Name != bindingKey {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		o := s.optionsOf(b)
		encoded, err := field.AppendTable(nil, mqtt.OptionArguments(o.noLocal, o.retainAsPublished, o.id))
		if err != nil {
			return fmt.Errorf("encode the options of a subscription of '%s': %w", b.Destination, err)
		}
		all[i].Arguments, all[i].optionsLost = field.DescribeTable(encoded), !o.known
	}
	return nil
}

// withPortableSubscriptions returns t with only such MQTT subscriptions as the other cluster accepts. RabbitMQ fails to resume a session
// whose binding has arguments but lacks RabbitMQ's own Erlang record. So a subscription that RabbitMQ does not have yet is copied without
// options, and a shared subscription is left out.
func (t topology) withPortableSubscriptions(other topology) topology {
	if !other.isOldCluster {
		return t
	}
	has, all := other.objects(), t.Bindings
	t.Bindings = nil
	for _, b := range all {
		switch {
		case !b.isMQTTSubscription() || has[object{"binding", identity(b.Binding)}]:
		case slices.ContainsFunc(b.Arguments, func(a info.Argument) bool { return mqtt.MarksGroup(a.Name) }):
			continue
		default:
			b.Arguments = except(b.Arguments, func(a info.Argument) bool { return mqtt.IsOwnArgument(a.Name) })
		}
		t.Bindings = append(t.Bindings, b)
	}
	return t
}

// mqttPorts names the old cluster's listeners for MQTT. They are the only sign of retained messages.
func (v overview) mqttPorts() []string {
	return filterMap(v.Listeners, func(l listener) (string, bool) {
		return fmt.Sprintf("%s at port %v", l.Protocol, l.Port), strings.Contains(l.Protocol, "mqtt")
	})
}

// deviceFindings adds the findings about MQTT clients, sessions, wills and retained messages, for a move to Warren or, with e.back, to the
// old cluster. add takes the name of the risk that the operator must accept, or "" for a mere note, the text, and the objects concerned.
func (e inventory) deviceFindings(add func(risk, text string, about []string)) {
	sessions := names(e.queues, func(q queue) bool { return q.isMovable() && state.IsSessionQueue(q.Name) })
	clients := e.clientsUsing("MQTT")
	if e.back {
		add("", "MQTT clients are closed and cannot be passed through; point them to the old cluster afterwards", clients)
		add("mqtt", "retained messages and wills stay in Warren, and so do messages with QoS 2 that wait for their publisher's PUBREL, "+
			"or for a queue that is full or down", e.tables)
		add("mqtt", "shared subscriptions lose their members, who have to subscribe again",
			slices.DeleteFunc(sessions, func(name string) bool { _, own := mqtt.ClientOf(name); return own }))
		return
	}
	add("", "MQTT clients cannot be passed through, and Warren refuses them until the switch; stop them for it, and they find their "+
		"persistent sessions at Warren's MQTT port afterwards. The wills of their connections do not move", clients)
	add("", "retained messages of MQTT do not move; publish them again after the switch",
		slices.Concat(e.mqttPorts, filterMap(sessions, func(name string) (string, bool) { return name, len(e.mqttPorts) == 0 })))
	add("", "MQTT sessions move with their subscriptions and messages, and their expiry begins again. Without a policy, each gets its "+
		"second copy when its client connects", sessions)
	add("", "wills that wait for their delay move, and it begins again; they lose their retain flag",
		names(e.queues, func(q queue) bool { return strings.HasPrefix(q.Name, mqtt.WillPrefix) && q.mayHold() }))
	add("", fmt.Sprintf("subscriptions lose their options and identifiers, which cannot be read if the identifier is above %d; have the "+
		"clients subscribe again", largestID),
		filterMap(e.topology.Bindings, func(b binding) (string, bool) { return b.RoutingKey + " of " + b.Destination, b.optionsLost }))
}
