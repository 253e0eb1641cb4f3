package admin

import "time"

// Requests about MQTT.
const (
	// ListRetained lists the retained messages that a topic filter matches, by topic. Errors: CodeNoSuchVHost, CodeBadRequest.
	ListRetained List[TopicFilter, RetainedMessage] = "list_retained"
	// DeleteRetained deletes the retained messages that a topic filter matches, and returns their number. If it fails midway, its error
	// says how many were deleted.
	DeleteRetained Query[TopicFilter, uint64] = "delete_retained"
	// StoredSession describes the session of an MQTT client identifier, as the metadata have it.
	StoredSession Query[ObjectName, MQTTSession] = "mqtt_session"
)

// TopicFilter chooses topics of a virtual host. An empty Filter is refused.
type TopicFilter struct {
	VHost  string `msgpack:"vhost"`
	Filter string `msgpack:"filter"`
}

// RetainedMessage is a retained message without its payload.
type RetainedMessage struct {
	Topic   string `msgpack:"topic" json:"topic"`
	Size    int    `msgpack:"size" json:"payload_bytes"`
	Expires int64  `msgpack:"expires" json:"expires_at,omitempty"` // in Unix milliseconds; 0: never
}

// MQTTSession are the queues of a session, and the subscriptions that their bindings stand for.
type MQTTSession struct {
	Queues        []string       `msgpack:"queues"`
	Subscriptions []Subscription `msgpack:"subscriptions"`
}

// Subscription is a subscription of an MQTT session.
type Subscription struct {
	Filter string `msgpack:"filter" json:"filter"`
	QoS    int    `msgpack:"qos" json:"qos"`
}

// MQTTStatus are a node's limits for MQTT, and what it has counted.
type MQTTStatus struct {
	// SessionQueues counts the session queues of the whole cluster.
	SessionQueues int `msgpack:"session_queues"`
	SessionLimit  int `msgpack:"session_limit"`
	// RetainedLimit and RetainedBytes limit the retained messages of each virtual host whose table of them has its master on this node.
	RetainedLimit int64 `msgpack:"retained_limit"`
	RetainedBytes int64 `msgpack:"retained_bytes"`
	// Dropped counts the messages with QoS 0 that the node's slow subscribers have lost, the last one SinceDropped ago.
	Dropped      uint64        `msgpack:"dropped"`
	SinceDropped time.Duration `msgpack:"since_dropped"`
}
