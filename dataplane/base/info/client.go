package info

import (
	"cmp"
	"fmt"
	"strings"
)

// Connection is a client's connection. Counts are since it was opened.
type Connection struct {
	PID         PID       `json:"-" msgpack:"pid"`
	User        string    `json:"user"`
	VHost       string    `json:"vhost"`
	PeerHost    string    `json:"peer_host"`
	PeerPort    uint16    `json:"peer_port"`
	Host        string    `json:"host"`
	Port        uint16    `json:"port"`
	State       string    `json:"state"` // running, blocked (the node does not read from it, so that it cannot publish) or closing
	Channels    uint64    `json:"channels"`
	Mechanism   string    `json:"auth_mechanism" msgpack:"mechanism"`
	FrameMax    uint32    `json:"frame_max"`
	ChannelMax  uint16    `json:"channel_max"`
	Heartbeat   uint16    `json:"timeout" msgpack:"heartbeat"` // seconds
	TLS         *TLS      `json:"-" msgpack:"tls_info"`        // nil: without TLS
	Received    uint64    `json:"recv_oct"`                    // octets
	Reads       uint64    `json:"recv_cnt"`
	Sent        uint64    `json:"send_oct"` // octets
	Writes      uint64    `json:"send_cnt"`
	Pending     uint64    `json:"send_pend"`    // octets that the peer has not acknowledged
	ConnectedAt int64     `json:"connected_at"` // ms since 1970
	Properties  Arguments `json:"client_properties" msgpack:"properties"`
	// Protocol is empty for AMQP 0-9-1.
	Protocol string `json:"-" msgpack:"protocol,omitempty"`
	// Details are properties that appear only in the protocol's own list of connections.
	Details Arguments `json:"-" msgpack:"details,omitempty"`
}

// ProtocolAMQP091 is the name of AMQP 0-9-1, whose connections have an empty Protocol.
const ProtocolAMQP091 = "AMQP 0-9-1"

// ProtocolName returns the connection's protocol with its version.
func (c Connection) ProtocolName() string { return cmp.Or(c.Protocol, ProtocolAMQP091) }

// IsMQTT reports whether a connection's Protocol is MQTT, with or without a WebSocket.
func IsMQTT(protocol string) bool {
	return strings.HasPrefix(protocol, ProtocolMQTT) || strings.HasPrefix(protocol, ProtocolWebMQTT)
}

// ProtocolAMQP10 is the Protocol of an AMQP 1.0 connection.
const ProtocolAMQP10 = "AMQP 1-0"

// A STOMP connection's Protocol is one of these, a space, and the version.
const (
	ProtocolSTOMP    = "STOMP"
	ProtocolWebSTOMP = "Web STOMP"
)

// An MQTT connection's Protocol is one of these, a space, and "3-1", "3-1-1" or "5-0".
const (
	ProtocolMQTT    = "MQTT"
	ProtocolWebMQTT = "Web MQTT"
)

// ProtocolLabel returns the name of a connection's protocol in metrics. As in RabbitMQ, the label for MQTT includes the version, but not
// whether a WebSocket is used.
func ProtocolLabel(protocol string) string {
	switch {
	case protocol == "":
		return "amqp091"
	case protocol == ProtocolAMQP10:
		return "amqp10"
	case strings.HasPrefix(protocol, ProtocolSTOMP):
		return "stomp"
	case strings.HasPrefix(protocol, ProtocolWebSTOMP):
		return "web_stomp"
	}
	switch strings.TrimPrefix(protocol, "Web ") {
	case ProtocolMQTT + " 3-1":
		return "mqtt310"
	case ProtocolMQTT + " 3-1-1":
		return "mqtt311"
	case ProtocolMQTT + " 5-0":
		return "mqtt50"
	}
	return strings.ToLower(protocol)
}

// ProtocolLabels returns the labels of all protocols in which clients publish and consume.
func ProtocolLabels() []string {
	return []string{"amqp091", "stomp", "web_stomp", "mqtt310", "mqtt311", "mqtt50", "amqp10"}
}

// GlobalLabel maps one of ProtocolLabels to the protocol label of RabbitMQ's global counters. As in 3.13, STOMP and AMQP 1.0 count as
// amqp091.
func GlobalLabel(label string) string {
	if strings.HasPrefix(label, "mqtt") {
		return label
	}
	return "amqp091"
}

// GlobalLabels are all values of GlobalLabel, that of AMQP 0-9-1 first.
func GlobalLabels() []string { return []string{"amqp091", "mqtt310", "mqtt311", "mqtt50"} }

// ProtocolFanOut marks the internal session through which a node receives messages for those MQTT subscribers that have no queue.
const ProtocolFanOut = "fan-out"

// TypeQoS0 is the queue type that is reported for an MQTT subscriber without a queue. RabbitMQ has such a type.
const TypeQoS0 = "mqtt_qos0"

// ProtocolTraffic counts the messages of one protocol's clients on a node.
type ProtocolTraffic struct {
	Protocol string   `json:"protocol"` // see ProtocolLabel
	Messages Messages `json:"messages"`
}

// ProtocolHTTP marks a request to the HTTP API that goes on until its client leaves.
const ProtocolHTTP = "HTTP"

// Name returns "peer:port -> host:port".
func (c Connection) Name() string {
	return fmt.Sprintf("%s:%d -> %s:%d", c.PeerHost, c.PeerPort, c.Host, c.Port)
}

// TLS describes a connection's TLS with RabbitMQ's names. The last three fields are empty if the client presented no certificate.
type TLS struct {
	Protocol     string `json:"ssl_protocol" msgpack:"protocol"`         // for example tlsv1.3
	KeyExchange  string `json:"ssl_key_exchange" msgpack:"key_exchange"` // ecdhe_rsa, or any
	Cipher       string `json:"ssl_cipher" msgpack:"cipher"`             // for example aes_128_gcm
	Hash         string `json:"ssl_hash" msgpack:"hash"`                 // aead, sha, sha256
	PeerSubject  string `json:"peer_cert_subject" msgpack:"peer_subject"`
	PeerIssuer   string `json:"peer_cert_issuer" msgpack:"peer_issuer"`
	PeerValidity string `json:"peer_cert_validity" msgpack:"peer_validity"` // from - to, in UTC
}

// Channel is one channel of a connection.
type Channel struct {
	PID            PID        `json:"-" msgpack:"pid"`
	Connection     Connection `json:"-" msgpack:"connection"` // only its PID, user, vhost and addresses are set
	Number         uint16     `json:"number"`
	Transactional  bool       `json:"transactional"`
	Confirm        bool       `json:"confirm"`
	Consumers      uint64     `json:"consumer_count" msgpack:"consumers"`
	Unacknowledged uint64     `json:"messages_unacknowledged" msgpack:"unacked"`
	Unconfirmed    uint64     `json:"messages_unconfirmed" msgpack:"unconfirmed"`
	Uncommitted    uint64     `json:"messages_uncommitted" msgpack:"uncommitted"` // publishes of an open transaction
	AcksOpen       uint64     `json:"acks_uncommitted"`                           // acknowledgements of an open transaction
	Prefetch       uint16     `json:"prefetch_count" msgpack:"prefetch"`          // the limit for each new consumer
	GlobalPrefetch uint16     `json:"global_prefetch_count" msgpack:"global_prefetch"`
	MessageStats   Messages   `json:"message_stats"`
}

// Name returns the connection's name with the channel's number: "peer:port -> host:port (1)".
func (c Channel) Name() string { return fmt.Sprintf("%s (%d)", c.Connection.Name(), c.Number) }

// The values of Consumer.Activity, as RabbitMQ names them.
const (
	ActivityUp           = "up"            // receives messages, like every consumer of the queue
	ActivitySingleActive = "single_active" // is the only consumer that receives messages
	ActivityWaiting      = "waiting"       // stands by while another consumer receives the messages
)

// Consumer is one consumer.
type Consumer struct {
	Queue     string    `json:"-" msgpack:"queue"`
	VHost     string    `json:"-" msgpack:"vhost"`
	Channel   PID       `json:"-" msgpack:"channel"`
	Tag       string    `json:"consumer_tag" msgpack:"tag"`
	Ack       bool      `json:"ack_required" msgpack:"ack"`
	Prefetch  uint16    `json:"prefetch_count" msgpack:"prefetch"`
	Exclusive bool      `json:"exclusive"`          // it shuts out all other consumers of the queue
	Number    uint64    `json:"-" msgpack:"number"` // unique among its node's consumers of the queue; 0: not known
	Activity  string    `json:"activity_status" msgpack:"activity"`
	Arguments Arguments `json:"arguments"`
	// User and Client describe the consumer's connection. Client is the name that the client has chosen; without one, lists show
	// Connection.Name.
	User   string `json:"user"`
	Client string `json:"connection_name"`
	// Held describes the consumer's unacknowledged deliveries. It is nil if they are unknown.
	Held *UnackedStats `json:"-" msgpack:"held,omitempty"`
}
