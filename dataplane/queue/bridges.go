package queue

import "warren/dataplane/queue/protocol"

// Marks in the channel number of an origin (backingqueue.OriginID). A master of an earlier release takes them for part of the number.
const (
	// ResendMark: the publisher keeps what is refused and publishes it again, so a refusal makes no dead letter.
	// As a consumer it only carries messages elsewhere, so its deliveries are no attempts.
	ResendMark = protocol.ResendMark
	// AdoptMark: the messages were in this queue in another cluster, and fit whatever its limits are.
	AdoptMark = 1 << 63
)

// IfWhole is an argument of a passive queue.declare. If it is true, the declaration is refused while the queue has lost
// messages that another copy may still bring back. Other brokers ignore it.
const IfWhole = "x-if-whole"

func (o *originState) marked(mark uint64) bool { return o.id.Channel&mark != 0 && !IsLetter(o.id) }

// carries reports whether a consumer, or the caller of a get, is a shovel, a link or a mover.
func carries(c *protocol.Consumer) bool { return c.Channel&ResendMark != 0 }

// limits are those of a queue's length and of its bytes.
type limits [2]Limit

func (p *Process) limits() limits { return limits{p.set.MaxLength, p.set.MaxBytes} }
