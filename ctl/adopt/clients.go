package adopt

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file lists the clients and consumers of the old cluster, and tells applications from the connections of Warren and of links. An
// application that still connects directly would go on publishing to, or consuming from, the cluster that the messages are leaving. So a
// move and the end of an adoption check for such applications first.

// viaLink marks a connection of one of the old cluster's own shovels or federation links, which the switch ends.
const viaLink = "link"

// client is a connection as the HTTP API lists it.
type client struct {
	Name       string         `json:"name"`
	VHost      string         `json:"vhost"`
	User       string         `json:"user"`
	Mechanism  string         `json:"auth_mechanism"`
	Properties info.Arguments `json:"client_properties"`
	Protocol   string         `json:"protocol"`
	// via says who opened the connection: "" for an application that connects directly, door.ViaMover for the mover, viaLink for a shovel
	// or federation link, and anything else for a client that Warren passes through.
	via string
}

// usesProtocol reports whether the name of the client's protocol contains one of the names, as "Web STOMP 1.2" contains "STOMP".
func (c client) usesProtocol(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(c.Protocol, name) })
}

// label names a client for people: a device by its client identifier, and others by their addresses, after the
// names that they have given their connections.
func (c client) label() string {
	if id := textOf(c.Properties, "client_id"); id != "" && c.usesProtocol("MQTT") {
		return fmt.Sprintf("device %q", id)
	}
	if name := textOf(c.Properties, "connection_name"); name != "" {
		return fmt.Sprintf("%q at %s", name, c.Name)
	}
	return c.Name
}

// overview is the answer of the old cluster's HTTP API to GET /api/overview.
type overview struct {
	Release      release                 `json:"rabbitmq_version"`
	NoStatistics bool                    `json:"disable_stats"`
	Types        []struct{ Name string } `json:"exchange_types"`
	Listeners    []listener              `json:"listeners"`
}

type listener struct {
	Protocol string
	Port     any
}

func (o rabbitSide) overview(ctx context.Context) (v overview, err error) {
	err = o.get(ctx, "overview?columns=disable_stats,exchange_types,listeners,rabbitmq_version", &v)
	return v, err
}

// clients lists the connections to the virtual host in the old cluster, and sets their via. It merges two lists. RabbitMQ's statistics have
// the client properties, but are seconds old and may be switched off. Its register of connections is always up to date, but has only names
// and users.
func (o rabbitSide) clients(ctx context.Context) (all []client, err error) {
	v, err := o.overview(ctx)
	if err == nil && !v.NoStatistics {
		err = o.get(ctx, "vhosts/"+url.PathEscape(o.vhost)+"/connections?columns=name,user,auth_mechanism,protocol,client_properties", &all)
	}
	var registered []client
	if err == nil {
		err = o.get(ctx, "connections?disable_stats=true&columns=name,vhost,user,auth_mechanism,protocol,client_properties", &registered)
	}
	if err != nil {
		return nil, err
	}
	listed := map[string]bool{}
	for _, c := range all {
		listed[c.Name] = true
	}
	all = append(all, except(registered, func(c client) bool { return c.VHost != o.vhost || listed[c.Name] })...)
	for i, c := range all {
		all[i].via = textOf(c.Properties, door.ViaProperty)
	}
	if !slices.ContainsFunc(all, func(c client) bool { return c.via == "" }) {
		return all, nil
	}
	// A connection that is listed without properties may still be Warren's own, which its address shows. The connections of the old
	// cluster's links are marked only while a switch is still to clear those links (clearsLinks).
	links, err := o.linksEndedBySwitch(ctx)
	own := o.outgoing(ctx)
	for i, c := range all {
		address, _, _ := strings.Cut(c.Name, " -> ")
		switch {
		case c.via != "":
		case own[address] != "" && len(c.Properties) == 0:
			all[i].via = own[address]
		case o.clearsLinks && c.belongsTo(links):
			all[i].via = viaLink
		}
	}
	return all, err
}

// belongsTo reports whether a connection is that of one of the links. RabbitMQ names its internal connections in angle brackets.
func (c client) belongsTo(links []link) bool {
	name := textOf(c.Properties, "connection_name")
	return slices.ContainsFunc(links, func(l link) bool {
		if l.Component == parameter.ComponentShovel && name == "Shovel "+l.Name {
			return true
		}
		return name == "" && strings.HasPrefix(c.Name, "<") || strings.HasPrefix(name, "Federation link (upstream: "+l.Name+",")
	})
}

// outgoing returns the kinds of all Warren's connections to old clusters, by their local addresses. Those of a node that
// does not answer are missing, and so count as clients.
func (s *Service) outgoing(ctx context.Context) map[string]string {
	var nodes []*state.Node
	s.View(func(st *state.State) { nodes = st.Nodes() })
	all := map[string]string{}
	for _, n := range nodes {
		if n.Status.Up() {
			answer, _ := admin.AdoptionOfNode.Ask(ctx, s.Node(n.Name), admin.AdoptionVersion{Connections: true})
			maps.Copy(all, answer.Connections)
		}
	}
	return all
}

// consumer is a consumer as the HTTP API lists it.
type consumer struct {
	Queue   struct{ Name string }
	Acks    bool           `json:"ack_required"`
	Channel channelDetails `json:"channel_details"`
	// Timeout is a number of milliseconds, or a word if the consumer has none.
	Timeout json.RawMessage `json:"consumer_timeout"`
}

type channelDetails struct {
	Connection string `json:"connection_name"`
}

// UnmarshalJSON also takes the empty list that RabbitMQ gives for a channel that has just closed.
func (d *channelDetails) UnmarshalJSON(text []byte) error {
	if string(text) == "[]" {
		return nil
	}
	type plain channelDetails
	return json.Unmarshal(text, (*plain)(d))
}

// consumers lists the consumers in the old cluster. known is false, and the list empty, if its statistics are switched off.
func (o rabbitSide) consumers(ctx context.Context) (all []consumer, known bool, err error) {
	v, err := o.overview(ctx)
	if err != nil || v.NoStatistics {
		return nil, false, err
	}
	err = o.get(ctx, "consumers/"+url.PathEscape(o.vhost), &all)
	return all, true, err
}

// checkNoConsumers returns an error if a directly connected client consumes from a queue that moves, because the cutover would wait for that
// consumer. Without statistics, the consumer is only detected during the cutover.
func (o rabbitSide) checkNoConsumers(ctx context.Context, theirs snapshot) error {
	all, _, err := o.consumers(ctx)
	moving, direct := names(theirs.queues, queue.movesOrIsCopied), map[string]string{}
	for _, c := range theirs.clients {
		if c.via == "" {
			direct[c.Name] = c.label()
		}
	}
	var consuming []string
	for _, c := range all {
		if _, moves := slices.BinarySearch(moving, c.Queue.Name); moves && direct[c.Channel.Connection] != "" {
			consuming = append(consuming, fmt.Sprintf("client %s consumes from queue '%s'", direct[c.Channel.Connection], c.Queue.Name))
		}
	}
	if len(consuming) > 0 {
		return fmt.Errorf("%s in the old cluster: point these clients to Warren", listNames(consuming))
	}
	return err
}
