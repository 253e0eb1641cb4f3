// Package queuehost runs the copies of queues that are on this node, masters and mirrors alike. It opens and closes them as the metadata
// say, brings them into their views, lets masters act only while they hold their leases, moves masters, synchronises mirrors, and has
// members dropped that hold up a ring.
//
// A [Host] lives as long as one incarnation of the node. Each copy is an actor (gm/driver) that holds a mirror.Replica and, while it is
// master, a queue.Process. Decisions are made by packages without I/O: mirror and queue, mastership, deadletter. What a host needs of its
// node is in the interfaces of [Config]; the node hands it the changes of the metadata and of the links, and the messages of the clients'
// side.
//
// Copies on different nodes ask each other questions beside the ring: [Remote] asks, [Server] answers.
//
// # Terms
//
//   - A queueCopy (c) is this node's copy of one queue. Its replica (c.replica) keeps the messages and replicates them, and is nil while
//     the copy is closed. Its process (c.process) serves clients while the copy is master. The record (c.q) is the queue's entry in the
//     metadata.
//   - The view is the list of a queue's members that are up, and the ring carries the master's operations among them. An epoch, or
//     term, is one master's time in office. An incarnation is one run of a node as a member of the cluster.
//   - The actor handles a copy's events one at a time, in batches, and EndBatch follows each batch. c.do posts a function to the actor,
//     and ask does so and waits for the result. Posting evFlush only makes the actor run another batch.
//   - A master acts only while its node holds a lease from every other member. A grant is such a lease as its giver sees it. A newly
//     promoted master waits until the grants to dead nodes have expired.
//   - A copy vouches for a queue that is down if the record counts on it to have every confirmed message. The reserve are such copies
//     that left while the queue could confirm nothing. A copy is unwritten if nothing was ever stored in it.
//   - A letter is a dead letter, or a message that an operator moves. A table is an internal queue with keyed rows, for MQTT's sessions
//     and retained messages. Figures are a queue's statistics. A hold keeps a queue from dropping messages during a restore or an adoption.
//   - A kept copy is the closed copy of a deleted queue that can still be undeleted.
//   - To set messages aside is to quarantine them on disk. A barrier marks a point in the master's operations, and is passed when all
//     copies have stored everything before that point.
//   - A late copy was away when its queue continued from another copy, and may have confirmed messages that the queue lacks. A holder is
//     such a copy that keeps its place in the queue until those messages have returned.
//   - A stand-in is a mirror in place of one that is away. A queue can spare a mirror if it has enough synchronised copies without it.
//   - A copy is busy if clients have used its queue lately. Busy copies go first when many queues fail over or move at once.
//   - A clock.Even is a reading of the cluster's shared time, in milliseconds, which setting a clock does not move. Host.uptime is the
//     local monotonic clock of the timeouts.
//
// # Invariants
//
// Only a copy's actor touches the copy, apart from its atomic fields. Nothing is delivered or confirmed without the leases. An error of one
// copy closes that copy alone (queueCopy.check), so c.replica may be nil after any such check. Only a failure of the whole store ends the
// incarnation.
package queuehost
