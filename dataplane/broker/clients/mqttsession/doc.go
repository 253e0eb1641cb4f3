// Package mqttsession is what the broker does for MQTT's clients beyond their channels (docs/design/mqtt.md): it keeps one connection
// for each client identifier, feeds subscribers with QoS 0 from one queue for each node, and stores retained messages, wills and
// the state of QoS 2 in tables.
//
// A [Service] belongs to one incarnation of the node, and a [Device] to one connection.
//
// Lock order: those of queueproxy, a hub's, the protocol's, Device.mu, Service.mu, a writer's.
package mqttsession
