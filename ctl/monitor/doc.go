// Package monitor groups the parts that tell operators how a cluster is doing. They work on the reports that nodes send through ctl/admin,
// and import neither the server nor the command line.
//
// Each of its parts imports only the parts below it in this list:
//
//   - doctor: the findings of "warren doctor" about what is wrong or risky in a cluster.
//   - metrics: the metrics for Prometheus.
//   - why: the explanation of one queue's state in sentences.
//   - health: the health checks of rabbitmq-diagnostics and of the HTTP API.
//   - historystore: a node's stored copy of the cluster's history and of the samples for the console's charts.
//   - consumerloss: the prediction of the messages that are lost if a command disconnects consumers.
//   - redact: the removal of secrets from reports.
package monitor
