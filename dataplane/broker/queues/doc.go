// Package queues groups the parts that run the copies of queues on this node and that reach the queues on other nodes. The logic of a
// single queue is in dataplane/queue and dataplane/mirror. Nothing here imports clients.
//
// Each of its parts imports only the parts below it in this list:
//
//   - messageadmin: operators' commands on messages: search, move, delete, import, and the salvage of quarantined messages.
//   - queueadmin: operators' commands on queues, such as altering them, moving masters, rebalancing and synchronising.
//   - harm: the judgement of how a change of a queue's arguments or policies would endanger its messages.
//   - relay: the transport of publishes and deliveries between a client's node and the master's node.
//   - queuehost: the masters and mirrors on this node, and the scheduler of their synchronisations.
//   - contents: what a queue contains, including the messages that may still return to it.
//   - copyaccess: the visitors of those copies: backups, restores, and the readers of streams and of MQTT's tables.
//   - queueproxy: the stand-ins through which a channel publishes to and consumes from a queue on any node.
//   - deadletter: the routing and delivery of dead letters and of delayed messages that are due.
//   - mastership: the decisions about a master: whether it may act now, and which copy continues a queue that is down.
//   - routing: the lookup of the queues that a published message goes to.
//   - flowlimits: the windows and batch sizes on the path of messages, which the simulation makes small.
package queues
