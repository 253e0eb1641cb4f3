package events

import (
	"cmp"
	"encoding/json"

	"warren/dataplane/base/info"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// This file makes the fields of the events about connections, channels, consumers, queues, exchanges and bindings. The names are those of
// RabbitMQ's events, and the values come from the descriptions that the HTTP API lists. Each result alternates names and values.

// authorField names the user who has caused an event.
const authorField = "user_who_performed_action"

// authorOf returns the value of authorField. RabbitMQ calls the broker itself rmq-internal.
func authorOf(user string) string { return cmp.Or(user, "rmq-internal") }

// These types mark the values that RabbitMQ writes in another form in a message's headers than in the HTTP API.
type (
	// Host is an IP address or a host name.
	Host string
	// Protocol is a protocol with its version, such as "MQTT 3-1-1".
	Protocol string
	// QueueType is the type of a queue, such as "classic".
	QueueType string
)

// Table holds the arguments of a declaration or the properties of a client. In JSON it is an object.
type Table struct {
	Entries info.Arguments
	// OfMQTT marks the properties of an MQTT client, whose names RabbitMQ writes in another form.
	OfMQTT bool
	// Bytes estimates the size of Entries.
	Bytes int
}

// MarshalJSON implements json.Marshaler.
func (t Table) MarshalJSON() ([]byte, error) { return json.Marshal(t.Entries) }

// maxTableBytes limits a Table. Events wait in buffers, and an event's headers must fit into one frame of the observer's connection.
const maxTableBytes = 16 << 10

// entryTooLarge replaces the value of an entry that does not fit into a Table. An entry of this name ends a Table that has too many.
const entryTooLarge = "too large for an event"

// tableOf returns the entries as a Table of about maxTableBytes at most.
func tableOf(entries info.Arguments) (t Table) {
	for _, entry := range entries {
		if t.Bytes > maxTableBytes {
			t.Entries = append(t.Entries, info.Argument{Name: entryTooLarge, Value: info.Value{Kind: info.KindBool, Bool: true}})
			break
		}
		if sizeOf(entry.Value) > maxTableBytes/4 { // so that one large value does not displace the other entries
			entry.Value = info.Value{Kind: info.KindLongStr, Text: entryTooLarge}
		}
		t.Entries = append(t.Entries, entry)
		t.Bytes += len(entry.Name) + sizeOf(entry.Value)
	}
	return t
}

// sizeOf estimates the bytes of a value as text.
func sizeOf(v info.Value) int {
	const overhead = 32 // the type's name, a number and punctuation
	size := overhead + len(v.Text)
	for _, element := range v.List {
		size += sizeOf(element)
	}
	for _, entry := range v.Table {
		size += len(entry.Name) + sizeOf(entry.Value)
	}
	return size
}

// OfConnection returns the fields of connection.created and connection.closed. peer is the client's address. direct marks a connection
// from within the node's process, such as that of a shovel or of an HTTP request.
func OfConnection(c info.Connection, peer string, direct bool) []any {
	tls := cmp.Or(c.TLS, &info.TLS{})
	properties := tableOf(c.Properties)
	properties.OfMQTT = info.IsMQTT(c.Protocol)
	kind := "network"
	if direct {
		kind = "direct"
	}
	fields := []any{
		"name", c.Name(), "pid", c.PID.String(), "node", c.PID.Node, "type", kind, "user", c.User, authorField, c.User, "vhost", c.VHost,
		"peer", peer, "peer_host", Host(c.PeerHost), "peer_port", int64(c.PeerPort), "host", Host(c.Host), "port", int64(c.Port),
		"protocol", Protocol(c.ProtocolName()), "auth_mechanism", c.Mechanism, "connected_at", c.ConnectedAt,
		"timeout", int64(c.Heartbeat), "frame_max", int64(c.FrameMax), "channel_max", int64(c.ChannelMax), "client_properties", properties,
		"ssl", c.TLS != nil, "ssl_protocol", tls.Protocol, "ssl_key_exchange", tls.KeyExchange, "ssl_cipher", tls.Cipher, "ssl_hash", tls.Hash,
		"peer_cert_subject", tls.PeerSubject, "peer_cert_issuer", tls.PeerIssuer, "peer_cert_validity", tls.PeerValidity,
	}
	if name := properties.Entries.Get("connection_name").Text; name != "" {
		fields = append(fields, "user_provided_name", name)
	}
	return fields
}

// OfChannel returns the fields of channel.created and channel.closed.
func OfChannel(c info.Channel) []any {
	of := c.Connection
	return []any{
		"name", c.Name(), "pid", c.PID.String(), "connection", of.PID.String(), "number", int64(c.Number), "consumer_count", int64(c.Consumers),
		"user", of.User, authorField, of.User, "vhost", of.VHost,
	}
}

// OfConsumer returns the fields of consumer.created and consumer.deleted.
func OfConsumer(k info.Consumer, on info.Channel) []any {
	of := on.Connection
	return []any{
		"consumer_tag", k.Tag, "queue", k.Queue, "exclusive", k.Exclusive, "ack_required", k.Ack, "prefetch_count", int64(k.Prefetch),
		"arguments", tableOf(k.Arguments), "channel", on.PID.String(), "number", int64(on.Number),
		"user", of.User, authorField, of.User, "vhost", of.VHost,
	}
}

func ofQueue(q *state.Queue, author string) []any {
	return []any{
		"name", q.Name, "vhost", q.Vhost, "durable", q.Durable, "auto_delete", q.AutoDelete, "exclusive", q.Exclusive,
		"arguments", tableOf(field.DescribeTable(q.Arguments)), "owner_pid", OwnerPID(q).String(),
		"type", QueueType(q.DeclaredType().String()), authorField, authorOf(author), "node", q.Master,
	}
}

// OwnerPID returns the PID of the connection that owns an exclusive queue, or the zero PID for another queue.
func OwnerPID(q *state.Queue) info.PID {
	if !q.Exclusive {
		return info.PID{}
	}
	return info.PID{Node: q.Owner.Node, Creation: q.Owner.Incarnation, ID: q.Owner.Connection}
}

func ofExchange(x *state.Exchange, author string) []any {
	return []any{
		"name", x.Name, "vhost", x.Vhost, "type", x.Type, "durable", x.Durable, "auto_delete", x.AutoDelete, "internal", x.Internal,
		"arguments", tableOf(field.DescribeTable(x.Arguments)), "policy", x.Policy, authorField, authorOf(author),
	}
}

func ofBinding(b *state.Binding, author string) []any {
	return []any{
		"source_name", b.Source, "source_kind", string(state.KindExchange), "vhost", b.Vhost, "destination_name", b.Destination,
		"destination_kind", string(b.Kind), "routing_key", b.RoutingKey, "arguments", tableOf(field.DescribeTable(b.Arguments)),
		authorField, authorOf(author),
	}
}
