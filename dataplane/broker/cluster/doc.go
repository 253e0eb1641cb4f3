// Package cluster groups a node's dealings with its cluster. It connects the metadata plane with the network and with operators' commands.
// Of the broker's other parts it imports only host, declare and config.
//
// Each of its parts imports only the parts below it in this list:
//
//   - maintenance: draining and reviving a node, and emptying a node that is to leave.
//   - offline: the commands for a node that takes no part in its cluster, such as reset and the recovery from a lost majority.
//   - membership: peer discovery, the addresses of the other nodes, and the joining of a cluster.
//   - liveness: the heartbeats between nodes, which feed the failure detector.
//   - proposer: the changes of metadata that clients and operators ask for.
//   - events: the events that operators can watch, and that the exchange amq.rabbitmq.event carries.
//   - removals: the record of purges and deletions of messages, in the log and the history.
//   - floor: the check at a start whether the other members and the stored metadata are recent enough for this release.
package cluster
