package memory

// Pools are the memory pools of one node, one for each purpose. They are separate because a message passes through several stages, which
// could deadlock if they shared one pool. The zero value has no limits.
type Pools struct {
	// Incoming counts the bodies that clients have not sent completely, and the messages of open transactions.
	Incoming *Pool
	// FanOut counts the unconfirmed copies of messages that go to many queues.
	FanOut *Pool
	// Small and Large count the deliveries on their way to this node's clients; see IsLarge.
	Small, Large *Pool
	// Forwarded counts the large deliveries that wait for the link to their consumers' nodes.
	Forwarded *Pool
	// Streams counts the batches that consumers of streams have read ahead.
	Streams *Pool
	// DiskReads counts the large records that the store is reading, and ReadAhead the data that it has read in advance.
	DiskReads, ReadAhead *Pool
	// Maintenance counts the messages and indexes of the files that the store is copying or checking.
	Maintenance *Pool
	// Transfers counts the messages of shovels, federation links, adoptions and traces.
	Transfers *Pool
	// Histories counts the messages of recent-history exchanges that are being replayed to new bindings.
	Histories *Pool
	// Firehose counts the traced messages and events that wait to be published.
	Firehose *Pool
	// Sync counts the large messages on their way to mirrors that are being synchronised.
	Sync *Pool
	// Backups counts the messages that left their queues before a backup had read them.
	Backups *Pool
	// HTTP counts the large responses of the HTTP API that contain messages.
	HTTP *Pool
	// GroupKeys counts the keys of the queues with groups.
	GroupKeys *Pool

	UnackedThrottle UnackedThrottle
}

const (
	// MaxSmallBody is the size of the largest body that counts as small.
	MaxSmallBody = 128 << 10
	// ConsumerAllowance is how many bytes a consumer that has read all its deliveries may receive although the pool is full. So stalled clients
	// cannot stop small messages from reaching other clients.
	ConsumerAllowance = 16 << 10
	// UnackedLimit is the number of unacknowledged deliveries at which a consumer gets no more while the node's UnackedThrottle is on.
	UnackedLimit = 128
)

// Shortage is a set of flags for the kinds of delivery that a node has no room for. It is sent to other nodes as one byte.
type Shortage byte

// The flags: no room for small messages, for large messages, or for consumers with UnackedLimit or more unacknowledged deliveries.
const (
	NoRoomForSmall Shortage = 1 << iota
	NoRoomForLarge
	NoMoreUnacked
)

// UnackedThrottle stops deliveries to consumers with UnackedLimit or more unacknowledged ones. The node turns this throttle on when its
// memory keeps growing during a memory alarm. A consumer without a prefetch limit could otherwise exhaust the memory, because the records
// of unacknowledged deliveries cannot be moved to disk, and no other pool counts them. The throttle is implemented as a pool that is either
// empty (off) or full (on).
type UnackedThrottle struct{ *Pool }

const throttleSize = 1 << 40

// NewUnackedThrottle makes a throttle that is off.
func NewUnackedThrottle() UnackedThrottle { return UnackedThrottle{NewPool(throttleSize)} }

// Set turns the throttle on or off, and reports whether that changed it. Calls must not overlap.
func (b UnackedThrottle) Set(on bool) bool {
	switch was := b.Used() >= throttleSize; {
	case on == was:
		return false
	case on:
		b.Add(throttleSize)
	default:
		b.Release(throttleSize)
	}
	return true
}

// IsLarge reports whether a body of that size counts as large. Large bodies wait in a separate pool.
func IsLarge(body int64) bool { return body > MaxSmallBody }

// Deliveries returns the pool for delivering a body of that size to a client of this node.
func (p *Pools) Deliveries(body int64) *Pool {
	if IsLarge(body) {
		return p.Large
	}
	return p.Small
}
