// Package metrics serves a node's metrics to Prometheus, with the names, types and labels of RabbitMQ's plugin. The node's own, which
// RabbitMQ has not, begin with "warren_".
//
// Each node reports what it has itself: the queues whose masters are on it and the connections of its clients, so that sums over all nodes
// count nothing twice.
package metrics
