// Package mqtt serves MQTT 3.1, 3.1.1 and 5 through a door, with RabbitMQ's queues, bindings and properties (docs/applications/mqtt.md).
// How sessions survive their nodes is in docs/design/mqtt.md.
//
// A connection has one goroutine, the reader. Packets for the client collect in its outbox, and a second goroutine, the writer, exists only
// while there is something to write.
//
// Terms: the device (door.Device) is the broker's handle for one client identifier; it stores the session's QoS 2 state and will on several
// nodes. A persistent session has replicated queues and state. A flight is the acknowledgement handshake of one delivery. A mark is a
// binding that routes nothing, and only records a fact about a session. A session is owed the retained messages that its client has not
// acknowledged. A parked message is one that the node may move to disk until the client can take it.
//
// A client's session has up to two queues, one for QoS 0 and one for higher QoS, whose bindings are its subscriptions. A QoS 0 subscription
// of a session that is not persistent usually needs no queue. The channel (door.Channel) is the connection's way to publish and consume.
// The client's window limits its unacknowledged messages. For a consumer's window and for settling, see [warren/dataplane/door].
//
// Lock order: conn.calls, the broker's locks, outbox.mu, the locks of the door.Device.
package mqtt
