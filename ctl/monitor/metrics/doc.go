// Package metrics serves a node's metrics to Prometheus, with the names, types and labels of RabbitMQ's plugin. The names of metrics that
// RabbitMQ does not have begin with "warren_".
//
// Each node reports only the queues whose masters are on it and the connections of its own clients, so that sums over all nodes count
// nothing twice.
//
// A collector answers one scrape; its send methods add series to the response. There are three endpoints. The aggregated one has sums over
// all objects, the per-object one (perObject) has a series for each queue, connection or channel, and the detailed one has per-object
// series of only the families that the request names. A family in that sense is a group of metrics, and wants reports whether the request
// includes it.
//
// The type figures holds what a scrape has read about the node. Its cluster.Knowledge is Stale while the node is out of touch with a
// majority of the cluster, and may then have outdated metadata.
package metrics
