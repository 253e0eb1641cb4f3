// Package management implements the HTTP API of RabbitMQ's management plugin: the paths, objects and statuses that Terraform, Kubernetes
// operators, Ansible, monitoring agents and RabbitMQ's own tools expect on port 15672.
//
// Start with endpoints, the table of all paths and of who may use them. API.ServeHTTP finds a request's endpoint, logs the user in, checks
// tags and permissions, runs the handler, and shapes its result (columns, order, pages). Handlers see the node only through the requests of
// package admin. For operations that a client could also perform (declare, bind, publish, get), they open an AMQP connection as the user,
// so that AMQP's permissions and errors apply.
//
// A handler is a method of request. It returns an object to encode as JSON, a list, a bare status (done is 204 No Content), or an error; a
// fault is an error with its HTTP status. An admin request is sent with Ask (one result), All or Each (many results), or Do (no result).
//
// Responses are computed from the node's current state. Only the samples for rates are collected in advance. Figures are an object's
// statistics, such as a queue's length. A node's knowledge (admin.ClusterVisibility) says how current its view of the cluster is, and its
// method Warning puts any doubt into words. The knowledge is Stale while the node is out of touch with a majority. The console is the web
// UI that uses this API.
//
// In a handler, r.path holds the parameters of the URL's path, r.principal is the user with the user's rights, and r.node() is this node.
// Some resources, such as slots for running requests and memory for large bodies, are divided among users; a request holds its shares of
// them until the response is sent (admission.go). Fields and query parameters that RabbitMQ does not have mostly begin with "warren_".
package management
