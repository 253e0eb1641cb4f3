package info

// FastConsumerMillis is the longest time for which a fast consumer holds a message. Messages held for less do not count in ReturnLoss.Expired:
// under a very short time to live, even a fast consumer always has some expired ones, and that must not keep an operator from disconnecting
// it.
const FastConsumerMillis = 1000

// ReturnLoss predicts how many messages a queue would destroy if its consumers requeued their unacknowledged deliveries. The tools consult
// it before they disconnect consumers, because a requeued message may exceed a length limit or have expired. Messages that would be
// dead-lettered do not count.
type ReturnLoss struct {
	// Overflow is the number of messages that the queue's length limits would drop.
	Overflow uint64 `msgpack:"o"`
	// Expired counts the unacknowledged messages whose time to live has passed, by the nodes of their consumers.
	Expired map[string]uint64 `msgpack:"e"`
	// Bounded lists the queues with a length limit that would receive such messages as dead letters. Nothing is lost while they have room.
	Bounded []string `msgpack:"b,omitempty"`
	// Growing is set if the figures can change even while the queue is idle.
	Growing bool `msgpack:"-"`
}

// SetOverflow sets Overflow, given the number of unacknowledged messages (held) and by how many messages and bytes their return would
// exceed the limits. They are the oldest messages, so no others would be dropped. Their single sizes are not given, so an excess of bytes
// counts all of them, as an upper bound.
func (l *ReturnLoss) SetOverflow(held uint64, messages, bytes int64) {
	l.Overflow = min(held, uint64(max(messages, 0)))
	if bytes > 0 {
		l.Overflow = held
	}
}

// AddExpired adds expired messages that are unacknowledged by consumers on a node.
func (l *ReturnLoss) AddExpired(node string, messages uint64) {
	if l.Expired == nil {
		l.Expired = map[string]uint64{}
	}
	l.Expired[node] += messages
}

// LimitIncrease is by how much a switch to a standby cluster or a restore from a backup has raised the length limits of a queue.
type LimitIncrease struct {
	Messages int64 `msgpack:"m"`
	Bytes    int64 `msgpack:"b"`
}
