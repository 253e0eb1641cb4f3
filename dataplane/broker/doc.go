// Package broker assembles a node from the metadata plane and the data plane, and runs it. It decides nothing that one of its parts could
// decide.
//
// A Node lives as long as its process. It owns the data directory, the inter-node listener (dataplane/link), the metadata
// (metadata/raftstore), the failure detector (metadata/detector), the store of messages and the host of the rings.
//
// An incarnation lasts from the time when the node joins its cluster until it stops, or learns that the cluster has declared it down. It
// owns the server of AMQP clients (clients), this node's copies of queues (queuehost), and the proxies of queues for its clients' channels
// (queueproxy). After an incarnation that was declared down, clients' connections are closed with 320, and the next one begins
// (metadata.md, failure detection).
//
// Start reading at [Start] and [Node.Run].
//
// # Terms
//
//   - A node is declared down when the cluster decides to continue without it. A node is paused while it keeps its clients out because it
//     cannot serve safely, for example without a majority.
//   - An adoption moves a virtual host from another broker, such as RabbitMQ, into this cluster.
//   - A feature flag, such as state.FeatureRelease9 for release 0.9, allows what a release adds to disk and wire. A flag can be enabled
//     only when all nodes support it. This release does not serve without the flags of the floor.
//
// For the other terms, see [warren/metadata/state] (metadata, incarnation, witness, a queue's copies and view, seal, tombstone, floor) and
// [warren/dataplane/link] (link, lossy, detour).
//
// # Parts
//
// Each of its parts imports only the parts below it in this list:
//
//   - brokertest: a cluster without processes, for the tests of the other parts.
//   - clients: the listeners, and what clients ask for: publishing, consuming, transactions, MQTT's sessions, quotas and the firehose.
//   - queues: the copies of queues on this node, the ways to the queues on other nodes, and dead letters.
//   - bridge: the movement of messages between brokers: shovels, federation, and the cutover of a migration.
//   - cluster: membership, heartbeats, maintenance, events, and changes of the metadata.
//   - auth: logins, permissions and TLS.
//   - host: the computer, the data directory, and the memory and disk alarms.
//   - declare: the meaning of declarations, of queue arguments and of policy keys.
//   - config: the reading of rabbitmq.conf and advanced.config.
package broker
