// Package mqttsession provides the broker's services for MQTT clients, here called devices, beyond ordinary channels (docs/design/mqtt.md).
// It allows only one connection for each client identifier. It feeds subscribers with QoS 0 from one queue on each node (a hub). It stores
// retained messages, wills and the state of QoS 2 in tables, which are replicated queues whose messages have keys.
//
// A [Service] belongs to one incarnation of the node, and a [Device] to one connection.
//
// # Terms
//
//   - A node is silent if it counts as up but does not answer.
//   - A claim is a connection's registration for its client identifier. To evict is to close the older connections with that identifier.
//   - A row is a message of a table with its key. A held row, such as a will, is published to its subscribers when it is released. A
//     released message is leaving until all its target queues have it.
//   - The answers of a table's master are current only while that master holds its leases.
//
// For the other terms, see [state.NodeIncarnation], [state.IsTable] (table) and [warren/metadata/detector.Detector] (lease).
//
// Lock order: the locks of queueproxy, a hub's, the protocol's, Device.mu, Service.mu, a writer's.
package mqttsession
