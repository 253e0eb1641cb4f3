package queue

import "warren/dataplane/queue/protocol"

// IfWhole is an argument of a passive queue.declare. If it is true, the declaration is refused while the queue has lost
// messages that another copy may still bring back. Other brokers ignore it.
const IfWhole = "x-if-whole"

// marked reports whether the origin has a flag such as protocol.AdoptMark. The origin of a dead letter has no flags.
func (o *originState) marked(mark uint64) bool { return o.id.Channel&mark != 0 && !IsLetter(o.id) }

// carries reports whether a consumer, or the caller of a get, is a shovel, a link or a mover.
func carries(c *protocol.Consumer) bool { return c.Channel&protocol.ResendMark != 0 }
