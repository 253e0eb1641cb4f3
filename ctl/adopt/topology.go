package adopt

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"warren/dataplane/info"
	"warren/metadata/state"
)

// queue is a queue as the HTTP API lists it, and as a file of definitions has it.
type queue struct {
	Name       string         `json:"name"`
	VHost      string         `json:"vhost"`
	Type       string         `json:"type,omitempty"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Exclusive  bool           `json:"exclusive,omitempty"`
	Arguments  info.Arguments `json:"arguments"`
	Policy     info.Arguments `json:"effective_policy_definition,omitempty"`
	Messages   uint64         `json:"messages,omitempty"`
	Bytes      uint64         `json:"message_bytes,omitempty"`
}

const federationPrefix = "federation: "

// moves says whether the queue outlives its clients' connections, and can exist in both clusters.
func (q queue) moves() bool {
	return !q.Exclusive && !q.AutoDelete && q.Type != "stream" && !strings.HasPrefix(q.Name, federationPrefix) && !state.IsHoldingQueue(q.Name)
}

// limited says whether the queue drops or refuses messages when nobody consumes them.
func (q queue) limited() bool {
	return q.has("max-length", "max-length-bytes", "message-ttl", "expires")
}

// has says whether an argument or a policy sets one of keys.
func (q queue) has(keys ...string) bool {
	for _, a := range slices.Concat(q.Arguments, q.Policy) {
		if slices.Contains(keys, strings.TrimPrefix(a.Name, "x-")) {
			return true
		}
	}
	return false
}

// holdsByQuorum says whether it is a quorum queue that is listed with messages. Over AMQP, RabbitMQ calls one empty whose leader is slow or away.
func (q queue) holdsByQuorum() bool { return q.Type == "quorum" && q.Messages > 0 }

// names are those of the queues for which f holds, sorted.
func names(all []queue, f func(queue) bool) (out []string) {
	for _, q := range all {
		if f(q) {
			out = append(out, q.Name)
		}
	}
	slices.Sort(out)
	return out
}

// What is left to move while clients wait: so many messages, of which a large one counts as several.
const (
	cutMessages  = 1000
	messageBytes = 16 << 10
)

// long are the queues, sorted, that have to be copied ahead so that the others together are short.
func long(all []queue) []string {
	weight := func(q queue) uint64 { return q.Messages + q.Bytes/messageBytes }
	var sum uint64
	return names(slices.SortedFunc(slices.Values(all), func(a, b queue) int { return cmp.Compare(weight(a), weight(b)) }), func(q queue) bool {
		if !q.moves() {
			return false
		}
		sum += weight(q)
		return sum > cutMessages
	})
}

// binding has the key by which the HTTP API deletes it.
type binding struct {
	info.Binding
	Key string `json:"properties_key,omitempty"`
}

// identity is the same for equal bindings of both clusters, whatever the order of their arguments and the width of their numbers.
func identity(b info.Binding) string {
	var args any
	text, _ := json.Marshal(b.Arguments) // what JSON cannot hold counts as no arguments, on both sides
	_ = json.Unmarshal(text, &args)
	text, _ = json.Marshal([]any{b.Source, b.DestinationKind, b.Destination, b.RoutingKey, args})
	return string(text)
}

// topology is a virtual host's, in the form of a file of definitions.
type topology struct {
	Exchanges []info.Exchange `json:"exchanges,omitempty"`
	Queues    []queue         `json:"queues,omitempty"`
	Bindings  []binding       `json:"bindings,omitempty"`
}

type object struct{ kind, name string }

func (t topology) objects() map[object]bool {
	all := map[object]bool{}
	for _, x := range t.Exchanges {
		all[object{"exchange", x.Name}] = true
	}
	for _, q := range t.Queues {
		all[object{"queue", q.Name}] = true
	}
	for _, b := range t.Bindings {
		all[object{"binding", identity(b.Binding)}] = true
	}
	return all
}

func except[T any](all []T, f func(T) bool) []T { return slices.DeleteFunc(slices.Clone(all), f) }

// moving is the part that moves with the virtual host.
func (t topology) moving() (out topology) {
	out.Queues = except(t.Queues, func(q queue) bool { return !q.moves() })
	out.Exchanges = except(t.Exchanges, func(x info.Exchange) bool {
		return x.Name == "" || strings.HasPrefix(x.Name, inletPrefix) || strings.HasPrefix(x.Name, federationPrefix)
	})
	has := out.objects()
	out.Bindings = except(t.Bindings, func(b binding) bool {
		return !has[object{"exchange", b.Source}] || !has[object{b.DestinationKind, b.Destination}]
	})
	return out
}

// without is what t has and other lacks. A broker makes its own exchanges itself.
func (t topology) without(other topology) topology {
	has := other.objects()
	return topology{
		Exchanges: except(t.Exchanges, func(x info.Exchange) bool {
			return has[object{"exchange", x.Name}] || strings.HasPrefix(x.Name, "amq.")
		}),
		Queues:   except(t.Queues, func(q queue) bool { return has[object{"queue", q.Name}] }),
		Bindings: except(t.Bindings, func(b binding) bool { return has[object{"binding", identity(b.Binding)}] }),
	}
}

// stale are the bindings of t that were removed at home. Those of exchanges that the home does not have stay: it may be unable to have them.
func (t topology) stale(home topology) []binding {
	has := home.objects()
	return except(t.without(home).Bindings, func(b binding) bool {
		return !has[object{"exchange", b.Source}] || b.DestinationKind == "exchange" && !has[object{"exchange", b.Destination}]
	})
}
