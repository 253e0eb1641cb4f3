// Package mqttsession provides the broker's services for MQTT clients, here called devices, beyond ordinary channels (docs/design/mqtt.md).
// It allows only one connection for each client identifier. It feeds subscribers with QoS 0 from one queue on each node (a hub). It stores
// retained messages, wills and the state of QoS 2 in tables, which are replicated queues whose messages have keys.
//
// A [Service] belongs to one incarnation of the node, and a [Device] to one connection.
//
// Lock order: the locks of queueproxy, a hub's, the protocol's, Device.mu, Service.mu, a writer's.
package mqttsession
