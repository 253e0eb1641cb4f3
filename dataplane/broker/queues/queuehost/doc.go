// Package queuehost runs the copies of queues that are on this node, masters and mirrors alike. It opens and closes them as the metadata
// say, brings them into their views, lets masters act only while they hold their leases, moves masters, synchronises mirrors, and has
// members dropped that hold up a ring.
//
// A [Host] lives as long as one incarnation of the node. Each copy is an actor (gm/driver) that holds a mirror.Replica and, while it is
// master, a queue.Process. Decisions are made by packages without I/O: mirror and queue, mastership, deadletter. What a host needs of its
// node is in the interfaces of [Config]; the node hands it the changes of the metadata and of the links, and the messages of the clients'
// side.
//
// Copies on different nodes ask each other questions beside the ring: [Remote] asks, [Server] answers. Backups and other visitors reach
// the copies through package copyaccess.
//
// To follow the life of a copy, read copy.go (events), record.go (opening and ending), entry.go (joining), failure.go and agenda.go. The
// rules behind those files are in mastership/life.go.
//
// # Terms
//
//   - A queueCopy (c) is this node's copy of one queue. Its replica (c.replica) keeps the messages and replicates them, and is nil while
//     the copy is closed. Its process (c.process) serves clients while the copy is master. c.q is the queue's record.
//   - The actor handles a copy's events one at a time, in batches, and EndBatch follows each batch. c.do posts a function to the actor,
//     and ask does so and waits for the result. Posting evFlush only makes the actor run another batch.
//   - A task is something that a copy does later, or awaits from the metadata. The agenda holds the tasks.
//   - A master acts only while its node holds a lease from every other member. A grant is such a lease as its giver sees it. A newly
//     promoted master waits until the grants to dead nodes have expired.
//   - A copy is unwritten if nothing was ever stored in it.
//   - A message that an operator moves travels as a letter too.
//   - A kept copy is the closed copy of a deleted queue that can still be undeleted.
//   - A barrier marks a point in the master's operations, and is passed when all copies have stored everything before that point.
//   - A queue can spare a mirror if it has enough synchronised copies without it.
//   - A copy is busy if clients have used its queue lately. Busy copies go first when many queues fail over or move at once.
//   - Host.uptime is the local monotonic clock of the timeouts, as opposed to the cluster's shared time.
//
// For the other terms, see [state.Queue] (record, view, ring, epoch, reserve, to vouch), [state.Member] (stand-in, holder),
// [state.LateCopy], [state.NodeIncarnation], [state.IsTable], [warren/metadata/detector.Detector] (lease), [driver.Actor], [queue.Letter],
// [queue.Held] (hold), [mirror.Quarantine] (to set aside), [info.Figures] and [clock.Even].
//
// # Invariants
//
// Only a copy's actor touches the copy, apart from its atomic fields. Nothing is delivered or confirmed without the leases. An error of one
// copy closes that copy alone (queueCopy.check), so c.replica may be nil after any such check. Only a failure of the whole store ends the
// incarnation.
package queuehost
