package info

// PromptMillis is how long a prompt consumer holds a message at most. Under a very short time to live it always has some that have
// expired, and that must not keep an operator from disconnecting it.
const PromptMillis = 1000

// ReturnLoss is what a queue would destroy if its consumers gave back what they hold. Dead letters are not destroyed.
type ReturnLoss struct {
	// Overflow is how many messages its length limits would drop.
	Overflow uint64 `msgpack:"o"`
	// Expired counts the held messages whose time to live has passed, by the nodes of their consumers.
	Expired map[string]uint64 `msgpack:"e"`
	// Bounded are the queues with a length limit that get those messages as dead letters. Nothing is lost while they have room.
	Bounded []string `msgpack:"b,omitempty"`
	// Growing: the figures can change while the queue is idle.
	Growing bool `msgpack:"-"`
}

// SetOverflow takes by how many messages and bytes the held ones would exceed the limits. They are the oldest, so no others go.
func (l *ReturnLoss) SetOverflow(held uint64, messages, bytes int64) {
	l.Overflow = min(held, uint64(max(messages, 0)))
	if bytes > 0 {
		l.Overflow = held
	}
}

// AddExpired counts messages that consumers at a node hold.
func (l *ReturnLoss) AddExpired(node string, messages uint64) {
	if l.Expired == nil {
		l.Expired = map[string]uint64{}
	}
	l.Expired[node] += messages
}

// Surplus is by how much a switch of sites or a restore has raised the length limits of a queue.
type Surplus struct {
	Messages int64 `msgpack:"m"`
	Bytes    int64 `msgpack:"b"`
}
