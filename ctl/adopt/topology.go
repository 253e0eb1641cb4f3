package adopt

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge/federation"
	"warren/dataplane/broker/bridge/shovel"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// This file describes the exchanges, queues and bindings of either cluster in one form, says which of them move, and computes the
// differences between two clusters, which align.go then removes.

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
	// Unacknowledged is included in Messages. uncounted means that the cluster has listed no figures, so the queue may not be empty.
	Unacknowledged         uint64 `json:"messages_unacknowledged,omitempty"`
	uncounted              bool
	lost                   uint64 // messages lost so far to disks and promotions; known only for Warren
	overdue                uint64 // unacknowledged messages past their time to live, which expire when requeued
	predatesTTL            uint64 // messages that arrived before the message-ttl was set, and so have none
	inOld                  bool   // the queue is in the old cluster, so RabbitMQ's rules apply to its settings
	letters                bool   // dead letters wait in the queue
	paused                 bool   // only Warren pauses queues
	delayed                bool   // messages wait for a retry; known only for Warren
	acceptsFormerArguments bool   // the queue's arguments were changed, and it also accepts its former declarations, which only Warren can do
	absent                 bool   // in a prediction for the destination: the queue does not exist there yet
}

const quorum = "quorum"

// ownedByLink reports whether a shovel or a federation link has declared a queue or an exchange for itself.
func ownedByLink(name string) bool {
	return strings.HasPrefix(name, federation.BufferPrefix) || strings.HasPrefix(name, shovel.BufferPrefix) && strings.Contains(name, " -> ")
}

// isMovable says whether the queue outlives its clients' connections, can exist in both clusters, and is emptied by a move.
func (q queue) isMovable() bool {
	return !q.Exclusive && !q.AutoDelete && !q.isStream() && !ownedByLink(q.Name) && !state.IsHoldingQueue(q.Name)
}

func (q queue) movesOrIsCopied() bool { return q.isMovable() || q.isStream() }

// hasReservedName reports whether RabbitMQ refuses to declare a queue of this name, and skips it in an import.
func (q queue) hasReservedName() bool { return strings.HasPrefix(q.Name, "amq.") }

// mayHold reports whether the queue has messages, or could not be counted.
func (q queue) mayHold() bool { return q.Messages > 0 || q.uncounted }

// names returns the sorted names of the queues for which f is true.
func names(all []queue, f func(queue) bool) (out []string) {
	for _, q := range all {
		if f(q) {
			out = append(out, q.Name)
		}
	}
	slices.Sort(out)
	return out
}

// cutMessages is how many messages may be left for the cutover, during which clients wait. Each messageBytes of their size counts as one
// more message.
const (
	cutMessages  = 1000
	messageBytes = 16 << 10
)

// longQueues returns the sorted names of the queues that must be copied before the cutover, so that the rest hold at most cutMessages together.
// Queues with limits are chosen last, because they can drop messages while their consumers wait.
func longQueues(all []queue) []string {
	weight := func(q queue) uint64 { return q.Messages + q.Bytes/messageBytes }
	// The queues are visited by rising rank, and left for the cutover while they fit. A queue without limits ranks behind every queue with
	// limits that could fit.
	rank := func(q queue) uint64 {
		if q.expires() || q.has("max-length", "max-length-bytes") {
			return weight(q)
		}
		return weight(q) + cutMessages
	}
	var sum uint64
	return names(slices.SortedFunc(slices.Values(all), func(a, b queue) int { return cmp.Compare(rank(a), rank(b)) }), func(q queue) bool {
		if !q.isMovable() || weight(q) == 0 {
			return false
		}
		if sum+weight(q) > cutMessages {
			return true
		}
		sum += weight(q)
		return false
	})
}

// binding is a binding of either cluster. Key is the name by which RabbitMQ's HTTP API deletes it.
type binding struct {
	info.Binding
	Key string `json:"properties_key,omitempty"`
	// optionsLost is true for a subscription of MQTT 5 whose options could not be read.
	optionsLost bool
	// table has the arguments with their exact types, if the binding is Warren's.
	table door.Table
}

// identity returns a key that is the same for equal bindings of both clusters, whatever the order of their arguments and the width of their
// numbers.
func identity(b info.Binding) string {
	return canonical(b.Arguments, b.Source, b.DestinationKind, b.Destination, b.RoutingKey)
}

// canonical encodes properties and arguments as JSON with sorted keys, so that equal objects give equal text.
func canonical(arguments info.Arguments, properties ...any) string {
	var args any
	text, _ := json.Marshal(arguments) // arguments that JSON cannot encode count as none, in both clusters
	_ = json.Unmarshal(text, &args)
	text, _ = json.Marshal(append(properties, args))
	return string(text)
}

// topology is the exchanges, queues and bindings of a virtual host in one cluster, in the form of a file of definitions. Aligning copies it
// from the home, the cluster that serves the clients, to the other cluster.
type topology struct {
	Exchanges []info.Exchange `json:"exchanges,omitempty"`
	Queues    []queue         `json:"queues,omitempty"`
	Bindings  []binding       `json:"bindings,omitempty"`
	// hasExchangePolicy is true if a policy applies to an exchange, and so may federate it.
	hasExchangePolicy bool
	// destinationQueues are the queues that the other cluster had when it was aligned.
	destinationQueues []queue
	// keepBindings are exchanges and queues of the other cluster that keep their bindings, because they cannot be copied.
	keepBindings map[object]bool
	// feedsStaying are the exchanges that lead to a stream or to a queue which does not move. diverting is the same set for the other
	// cluster.
	feedsStaying, diverting map[string]bool
	// notes tell the operator where the other cluster, after aligning, routes differently than before or than this cluster.
	notes []string
	// isOldCluster is true for the old cluster's topology.
	isOldCluster bool
}

// object identifies an exchange, a queue or a binding within a virtual host. A binding's name is its identity.
type object struct{ kind, name string }

// objects is the set of t's exchanges, queues and bindings.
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

// except returns a copy of all without the elements for which f holds.
func except[T any](all []T, f func(T) bool) []T { return slices.DeleteFunc(slices.Clone(all), f) }

// movablePart returns the part of t that moves with the virtual host. It leaves out temporary queues, what links and movers have
// declared for themselves, and the bindings of those.
func (t topology) movablePart() (out topology) {
	out.Queues = except(t.Queues, func(q queue) bool { return !q.movesOrIsCopied() })
	out.Exchanges = except(t.Exchanges, func(x info.Exchange) bool {
		return x.Name == "" || isMoverExchange(x.Name) || ownedByLink(x.Name)
	})
	out.hasExchangePolicy = slices.ContainsFunc(out.Exchanges, func(x info.Exchange) bool { return x.Policy != "" })
	has := out.objects()
	out.Bindings = except(t.Bindings, func(b binding) bool {
		return !has[object{"exchange", b.Source}] || !has[object{b.DestinationKind, b.Destination}]
	})
	out.feedsStaying = t.feedingStreams()
	for _, b := range t.Bindings {
		if b.DestinationKind == kindQueue && !has[object{kindQueue, b.Destination}] {
			out.feedsStaying[b.Source] = true
		}
	}
	return out
}

// without returns the objects of t that other lacks. It leaves out the amq.* exchanges, which every broker declares itself.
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

// stale returns the bindings of t that the home has removed. It leaves out bindings from exchanges that the home does not have, and
// bindings to the objects in home.keepBindings.
func (t topology) stale(home topology) []binding {
	has := home.objects()
	return except(t.without(home).Bindings, func(b binding) bool {
		return !has[object{"exchange", b.Source}] || home.keepBindings[object{b.DestinationKind, b.Destination}]
	})
}

// destinationsOf are the exchanges and queues of t that are the destination of one of the bindings.
func (t topology) destinationsOf(by []binding) topology {
	destinations := map[object]bool{}
	for _, b := range by {
		destinations[object{b.DestinationKind, b.Destination}] = true
	}
	return topology{
		Exchanges: except(t.Exchanges, func(x info.Exchange) bool { return !destinations[object{kindExchange, x.Name}] }),
		Queues:    except(t.Queues, func(q queue) bool { return !destinations[object{kindQueue, q.Name}] }),
	}
}

// outdated returns the exchanges of t that the home has redeclared with different properties.
func (t topology) outdated(home topology) []info.Exchange {
	properties := func(x info.Exchange) string {
		return canonical(x.Arguments, x.Type, x.Durable, x.AutoDelete, x.Internal)
	}
	atHome := map[string]string{}
	for _, x := range home.without(topology{}).Exchanges { // all exchanges but the amq.* ones
		atHome[x.Name] = properties(x)
	}
	return except(t.Exchanges, func(x info.Exchange) bool {
		now, exists := atHome[x.Name]
		return !exists || now == properties(x)
	})
}

// differingQueues names the queues that the other cluster had with other properties when it was aligned.
func (t topology) differingQueues() []string {
	properties := func(q queue) string {
		return canonical(except(q.Arguments, func(a info.Argument) bool { return a.Name == state.ArgQueueType }), cmp.Or(q.Type, "classic"), q.Durable)
	}
	there := map[string]string{}
	for _, q := range t.destinationQueues {
		there[q.Name] = properties(q)
	}
	return names(t.Queues, func(q queue) bool { was, exists := there[q.Name]; return exists && was != properties(q) })
}

// withExchangeTypes returns the moving part of t, restricted to exchanges of the given types. An empty list allows all types.
func (t topology) withExchangeTypes(types []string) topology {
	if len(types) > 0 {
		t.Exchanges = except(t.Exchanges, func(x info.Exchange) bool { return !slices.Contains(types, x.Type) })
	}
	return t.movablePart()
}
