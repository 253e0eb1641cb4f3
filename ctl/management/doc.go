// Package management implements the HTTP API of RabbitMQ's management plugin: the paths, objects and statuses that Terraform, Kubernetes
// operators, Ansible, monitoring agents and RabbitMQ's own tools expect on port 15672.
//
// Start with endpoints, the table of all paths and of who may use them. API.ServeHTTP finds a request's endpoint, logs the user in, checks
// tags and permissions, runs the handler, and shapes its result (columns, order, pages). Handlers see the node only through the requests of
// package admin. For operations that a client could also perform (declare, bind, publish, get), they open an AMQP connection as the user,
// so that AMQP's permissions and errors apply.
//
// Responses are computed from the node's current state. Only the samples for rates are collected in advance.
package management
