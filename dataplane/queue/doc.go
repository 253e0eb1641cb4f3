// Package queue decides what the master of a queue does with messages: which publishes it accepts, which consumer gets
// which message, and when a message expires or becomes a dead letter.
//
// The main type is [Process]. It takes publishes, acknowledgements and calls from the nodes (package protocol; the
// channels' half is dataplane/origin), stores messages through a [Backing] (the master of a mirrored queue, or the
// plain backing queue), and delivers them to consumers. It knows no connection and no channel, only nodes, and each
// node's consumers and origins. What arguments and policies say comes as [Options], which never change, and [Settings],
// which may.
//
// # Invariants
//
// A Process is a deterministic core without goroutine, lock, clock or socket. Its owner, a goroutine, hands it messages
// (Handle), the time (SetTime), what the metadata say (SetNodes, Promote, Suspend, Resign) and the Backing's [Events].
// The owner takes the outputs with Flush, and NextWakeTime says when the next Flush is due. Only Flush delivers. So nothing is
// delivered, confirmed or released unless the owner has just seen that the master holds its leases (metadata.md, "Never
// two masters"), and sees that again after the delivered messages have been read.
//
// Who consumes, and who holds which message, is never stored. After each promotion the nodes tell the new master
// (attach.go), and messages become ready only when every node that is up has done so (mirroring.md, "Failover, as a
// client sees it").
//
// Each stored message is in one of four states: ready, outstanding (unacked), waiting for a retry, or waiting for its
// dead letter. The first error of the Backing ends the term. So does Resign, which the Backing may cause from within
// any of its methods; that is why loops check term.active.
//
// # Terms
//   - The owner is the goroutine that drives the Process (package queuehost). The queue's ring (package gm) takes only a limited amount at
//     a time, its window.
//   - A new master is gathering until all nodes have attached, and then serving.
//   - A planned move passes the master's role to a mirror on purpose, for example when a node is drained. Its first step is the handover,
//     in which the old master waits until the nodes have received all its deliveries.
//   - A session is one conversation between a node and the master. The node attaches at its beginning: it names its origins, consumers and
//     outstanding deliveries. A call is a node's request that has a reply, such as a get or a purge.
//   - An origin's publishes are numbered from 1. The table of origins, which is stored and replicated, has a line with the latest number of
//     each. A node sends its unconfirmed publishes again in each new session, and the master recognises such a repeat by the table.
//   - A barrier is here an empty removal, which becomes stable (see package protocol) after all earlier changes. Nodes keep their
//     acknowledgements until those are stable. A node that has to keep too many is throttled: its consumers get no deliveries.
//   - A member of the reserve may continue the queue after an outage, and has missed all removals since it left.
//   - A message is lost if a disk has damaged it, or if a copy without it was promoted. Another copy may bring it back, either to its old
//     position or from quarantine. A lost message whose position is known is late (late.go).
//   - A death mark is a stored reason why a message has died.
//   - A return gives a delivered message back to the queue. An attempt is a delivery that counts towards the delivery limit. A delivery to
//     a shovel, a federation link or a migration worker is carried, and is no attempt.
//   - A delivery mark is the stored flag that a message was delivered, which clients see as redelivered. The doubt line is the position
//     below which a delivery mark counts as no attempt (attempts.go). The constants named protocol.…Mark are unrelated: they are flags in
//     the ID of an origin.
//   - A message is lent while an operator moves or deletes it.
//   - A restore fills the queue from a backup, and an adoption from another cluster. In a switch of sites, a standby cluster takes over
//     from the primary one by restoring its last backup. Meanwhile both clusters are under a seal. A hold ([Held]) protects a queue during
//     all three.
//
// For the other terms, see [Letter], [protocol.Position], [backingqueue.OriginID] (origin), [clock.Even] (times),
// [warren/metadata/state.Queue] (view, ring, epoch and term, reserve), [warren/metadata/state.Seal], [warren/metadata/detector.Detector]
// (lease) and [warren/dataplane/mirror.Quarantine].
//
// # Parts
//
// The parts of a Process share its term. Its kind says what becomes of stored messages: plain, table, delayLine or
// stream. Its order chooses among the ready messages, ready reads them, attempts counts their deliveries, letters sends the dead ones on, and restores
// counts those of backups. node is the session with one node, and consumers and turns choose who gets the next message.
// A waitlist has the messages that wait for a [Retry]. A [Restore] fills the queue from outside.
package queue
