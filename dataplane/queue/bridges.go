package queue

import "warren/dataplane/queue/protocol"

// This file has what a queue needs to know of the broker's own clients, which move messages between queues or clusters: shovels, federation
// links, the workers of a migration, and the channel that publishes quarantined messages again.

// ArgIfWhole is an argument of a passive queue.declare. If it is true, the declaration is refused while the queue has lost messages that
// another copy may still bring back. A shovel or a migration uses it before it takes an empty queue for finished, since messages that came
// back later would be left behind. Other brokers ignore it.
const ArgIfWhole = "x-if-whole"

// hasFlag reports whether the origin, a source of publishes, has a flag such as protocol.AdoptMark in its channel number. The flags identify
// the broker's own publishers, such as shovels. The origin of a dead letter has no flags.
func (o *originState) hasFlag(mark uint64) bool { return o.id.Channel&mark != 0 && !IsLetter(o.id) }

// returnsQuarantined reports whether the origin is the node's own channel (connection 0) that publishes quarantined messages again. Those
// are messages that a returning copy held, and that the queue had continued without.
func (o *originState) returnsQuarantined() bool {
	return o.id.Connection == 0 && o.hasFlag(protocol.GiveBackMark)
}

// isCarrier reports whether a consumer, or the caller of a get, only carries messages elsewhere: a shovel, a federation link or a migration
// worker.
func isCarrier(c *protocol.Consumer) bool { return c.Channel&protocol.ResendMark != 0 }
