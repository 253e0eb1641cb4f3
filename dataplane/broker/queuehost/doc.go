// Package queuehost runs a node's copies of queues: it opens and closes them as the metadata say, brings them into their views, lets
// masters act only while they may, moves them, synchronises mirrors, and has members dropped that hold up a ring.
//
// A [Host] lives as long as one incarnation of the node. Each copy is an actor (gm/driver) that holds a mirror.Replica and, while it is
// master, a queue.Process. Decisions are made by packages without I/O: mirror and queue, mastership, deadletter. What a host needs of its
// node is in the interfaces of [Config]; the node hands it the changes of the metadata and of the links, and the messages of the clients'
// side.
//
// Copies on different nodes ask each other questions beside the ring: [Remote] asks, [Server] answers.
package queuehost
