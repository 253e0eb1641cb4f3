// Package dataplane groups everything that moves and stores messages. It does not import ctl. Only broker may import all of metadata; the
// other parts see just metadata/state and metadata/base.
//
// Each of its parts imports only the parts below it in this list:
//
//   - broker: a node, assembled from the parts below. It also has logins, configuration, alarms, shovels and federation.
//   - door: the connections of clients, with one package for each protocol: AMQP 0-9-1, AMQP 1.0, MQTT, STOMP and WebSockets.
//   - mirror: the replication of one queue: its master and mirrors, their synchronisation, and the takeover after a promotion.
//   - origin: the client's side of a queue, which repeats unconfirmed publishes and subscriptions to each new master.
//   - queue: the logic of one queue at its master: consumers, acknowledgements, priorities, expiry, length limits, delays and retries.
//   - stream: the reading of streams, whose consumers remove no messages.
//   - storage: the message store on disk.
//   - gm: the guaranteed-multicast ring, which carries a queue's operations to all its copies.
//   - link: the authenticated connections between nodes, with their remote calls.
//   - exchange: routing by direct, fanout, topic, headers and the other types of exchanges.
//   - message: a message, its properties and headers, and their encodings.
//   - base: utilities, and the descriptions of objects that operators see.
package dataplane
