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
// Start reading at [Start] and [Node.Run]. The parts are the packages below this one; docs/design/packages.md lists them.
package broker
