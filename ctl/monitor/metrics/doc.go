// Package metrics serves a node's metrics to Prometheus, with the names, types and labels of RabbitMQ's plugin. The names of metrics that
// RabbitMQ does not have begin with "warren_".
//
// Each node reports only the queues whose masters are on it and the connections of its own clients, so that sums over all nodes count
// nothing twice.
package metrics
