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
// The owner takes the outputs with Flush, and Wake says when the next Flush is due. Only Flush delivers. So nothing is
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
//   - A term is the time in which this node is the queue's master. Its number is the epoch.
//   - The position of a message (seq) is its number in the queue. Positions ascend in the order of publishing.
//   - A session is one conversation between a node and the master. The node attaches at its beginning: it names its
//     origins, consumers and outstanding deliveries.
//   - An origin is a source of publishes, usually a channel, whose publishes are numbered from 1. The table of
//     origins, which is stored and replicated, has a line with the latest number of each. So a repeat after a failover
//     is recognised.
//   - A change is stable when all copies in the view, the present members of the queue's ring, have it on disk. A
//     barrier is an empty removal, which becomes stable after all earlier changes. Nodes keep their acknowledgements
//     until those are stable.
//   - A letter is a dead letter on its way from its source queue to its target queues. Each letter is an origin of its
//     own.
//   - A return gives a delivered message back to the queue. An attempt is a delivery that counts towards the delivery
//     limit. A delivery to a shovel, a federation link or a migration worker is carried, and is no attempt.
//   - A message has a mark once it was delivered, which becomes the redelivered flag. A mark is in doubt if it was
//     made because an earlier master may have delivered the message. A death mark is a stored reason why a message has
//     died.
//   - A message is lent while an operator moves or deletes it.
//   - A restore fills the queue from a backup, and an adoption from another cluster. A seal is the state of a cluster
//     that has closed its clients for a switch of sites.
//
// # Parts
//
// The parts of a Process share its term. Its kind says what becomes of stored messages: plain, table, delayLine or
// stream. ready orders the messages, attempts counts their deliveries, letters sends the dead ones on, and restores
// counts those of backups. node is the session with one node, and consumers and turns choose who gets the next message.
// A waitlist has the messages that wait for a [Retry]. A [Restore] fills the queue from outside.
package queue
