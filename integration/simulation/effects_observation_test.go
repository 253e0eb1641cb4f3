package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge/federation"
	shovels "warren/dataplane/broker/bridge/shovel"
)

// This file observes what a history of effects (effects_history_test.go) has: it reads the messages, counts the copies, and sends probes along
// the routes.

// observation describes the queues by their names, which differ across the virtual hosts of the history.
type observation map[string]observedQueue

type observedQueue struct {
	bodies []string
	copies int
	// owner is the shovel or the federated exchange whose own queue this is. The messages of such a queue are in flight, so they are only
	// counted, in waiting.
	owner   string
	waiting int
	listed  listedQueue
}

func (o observation) String() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(o)) {
		q := o[name]
		fmt.Fprintf(&text, "\n  %s: %d messages, %s, %v, policy %v", name, len(q.bodies)+q.waiting, q.listed.Type, q.listed.Arguments, q.listed.Policy)
	}
	return text.String()
}

// deadLetterPath returns a queue, followed by those through which its dead letters may pass. Each routing key is the name of a queue.
func (o observation) deadLetterPath(name string) (path []string) {
	for hasKey := true; hasKey && !slices.Contains(path, name); {
		path = append(path, name)
		name, hasKey = o[name].listed.setting("dead-letter-routing-key")
	}
	return path
}

// listedQueue is a queue as the HTTP API lists it.
type listedQueue struct {
	Name, VHost, Type string
	Messages          int
	Arguments         jsonObject
	Policy            jsonObject `json:"effective_policy_definition"`
	Mirrors           []string   `json:"synchronised_slave_nodes"`
	Members           []string
}

// setting returns an argument, or else the policy's value for it.
func (q listedQueue) setting(key string) (value string, isSet bool) {
	value, isSet = cmp.Or(q.Arguments["x-"+key], q.Policy[key]).(string)
	return value, isSet
}

func (q listedQueue) hasShortTTL() bool {
	short := any(float64(shortTTL.Milliseconds()))
	return q.Arguments["x-message-ttl"] == short || q.Policy["message-ttl"] == short
}

func (h *effectsHistory) queues() (all []listedQueue) {
	h.mustCall("GET", "queues", nil, &all)
	return all
}

func (h *effectsHistory) observe() observation {
	seen := observation{}
	for _, q := range h.queues() {
		observed := observedQueue{copies: max(1+len(q.Mirrors), len(q.Members)), listed: q}
		switch {
		case strings.HasPrefix(q.Name, shovels.BufferPrefix):
			observed.owner, observed.waiting = "mover", q.Messages
		case strings.HasPrefix(q.Name, federation.BufferPrefix):
			observed.owner, observed.waiting = "feed", q.Messages
		case q.Messages > 0:
			var found struct{ Messages []struct{ Payload string } }
			h.mustCall("POST", "queues/"+q.VHost+"/"+url.PathEscape(q.Name)+"/messages/list", jsonObject{"select": jsonObject{"limit": 500}}, &found)
			for _, m := range found.Messages {
				observed.bodies = append(observed.bodies, m.Payload)
			}
			if len(observed.bodies) != q.Messages {
				h.c.t.Fatalf("%d messages of %q can be read, and it is said to have %d", len(observed.bodies), q.Name, q.Messages)
			}
		}
		seen[q.Name] = observed
	}
	return seen
}

// undeletable returns the names of the deleted queues that are still kept.
func (h *effectsHistory) undeletable() (names []string) {
	var deleted struct{ Items []struct{ Name string } }
	h.mustCall("GET", "deleted", nil, &deleted)
	for _, d := range deleted.Items {
		names = append(names, d.Name)
	}
	return names
}

const deadLetterRoute = "a route for dead letters"

// probedRoute is a route of one kind that belongs to a queue or an exchange.
type probedRoute struct{ kind, of string }

func (r probedRoute) String() string { return fmt.Sprintf("%s of %q", r.kind, r.of) }

// probeRoutes reports for each possible route whether it works.
func (h *effectsHistory) probeRoutes() map[probedRoute]bool {
	var exchanges []struct{ Name, VHost string }
	h.mustCall("GET", "exchanges", nil, &exchanges)
	exists := func(name string) bool { return slices.Contains(exchanges, struct{ Name, VHost string }{name, shop}) }
	routes := map[probedRoute]bool{}
	if !exists("") { // the virtual host is gone
		return routes
	}
	for _, q := range h.queues() {
		exchange, hasRoute := q.setting("dead-letter-exchange")
		key, _ := q.setting("dead-letter-routing-key")
		routes[probedRoute{deadLetterRoute, q.Name}] = hasRoute && exists(exchange) && h.isRouted(shop, exchange, key)
	}
	if exists("orders") {
		routes[probedRoute{"an alternate route", "orders"}] = h.isRouted(shop, "orders", "unbound")
	}
	var links []jsonObject
	h.mustCall("GET", "federation-links", nil, &links)
	if exists("feed") {
		routes[probedRoute{"a link", "feed"}] = slices.ContainsFunc(links, func(link jsonObject) bool { return link["exchange"] == "feed" })
	}
	return routes
}

// probeChannel is a channel in confirm mode, with the messages that were returned to it.
type probeChannel struct {
	*rabbit.Channel
	returned chan rabbit.Return
}

func (h *effectsHistory) channelIn(vhost string) *probeChannel {
	if ch := h.channels[vhost]; ch != nil {
		return ch
	}
	conn, err := oneOf(h.rng, h.c.Nodes...).dialInto(vhost, nil)
	must(h.c.t, err)
	ch, err := conn.Channel()
	must(h.c.t, err)
	must(h.c.t, ch.Confirm(false))
	h.channels[vhost] = &probeChannel{ch, ch.NotifyReturn(make(chan rabbit.Return, 1))}
	return h.channels[vhost]
}
