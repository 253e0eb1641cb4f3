package memory

// Pools are the pools of one node. They are separate because a message passes several, so that holders of a single one
// could wait for each other. The zero value has no limits.
type Pools struct {
	// Incoming has the bodies that clients have not sent completely, and the messages of open transactions.
	Incoming *Pool
	// FanOut has the unconfirmed copies of messages that go to many queues.
	FanOut *Pool
	// Small and Large have what is on its way to this node's clients; see IsLarge.
	Small, Large *Pool
	// Forwarded has the large deliveries that wait for the link to their consumers' nodes.
	Forwarded *Pool
	// Streams has the batches that consumers of streams have read ahead.
	Streams *Pool
	// DiskReads has the large records that the store is reading, and ReadAhead what it has read before it was asked.
	DiskReads, ReadAhead *Pool
	// Maintenance has the messages and indexes of the files that the store is copying or checking.
	Maintenance *Pool
	// Transfers has the messages of shovels, links, adoptions and traces.
	Transfers *Pool
	// Histories has those that are being replayed to new bindings.
	Histories *Pool
	// Firehose has the traced messages and events that wait to be published.
	Firehose *Pool
	// Sync has the large messages that are on their way to mirrors that are being synchronised.
	Sync *Pool
	// Backups has the messages that left their queues before a backup had read them.
	Backups *Pool
	// HTTP has the large answers of the HTTP API that hold messages.
	HTTP *Pool

	Brake Brake
}

const (
	// LargestSmall is the size of the largest body that counts as small.
	LargestSmall = 128 << 10
	// Allowance is what a consumer that has read everything is sent although its pool is full, in bytes. So no number
	// of stalled clients stops the small messages of the others.
	Allowance = 16 << 10
	// Hoard is from how many unacknowledged deliveries on a consumer gets no more while a node's Brake is on.
	Hoard = 128
)

// Shortage is what a node has no room for. It crosses the links as one byte.
type Shortage byte

// The shortages.
const (
	NoSmall Shortage = 1 << iota
	NoLarge
	NoHoards
)

// Brake stops the consumers that have a Hoard. What a node keeps about their deliveries is no body, and cannot be taken
// from them, so it has no share of the watermark. The brake is a pool that is either empty or full.
type Brake struct{ *Pool }

const brakeSize = 1 << 40

// NewBrake makes a brake that is off.
func NewBrake() Brake { return Brake{NewPool(brakeSize)} }

// Set has one caller at a time. It reports whether anything has changed.
func (b Brake) Set(on bool) bool {
	switch was := b.Used() >= brakeSize; {
	case on == was:
		return false
	case on:
		b.Add(brakeSize)
	default:
		b.Give(brakeSize)
	}
	return true
}

// IsLarge reports whether a body of that size counts as large. Large ones wait in a line of their own.
func IsLarge(body int64) bool { return body > LargestSmall }

// Deliveries is the pool for a body of that size that goes to a client of this node.
func (p *Pools) Deliveries(body int64) *Pool {
	if IsLarge(body) {
		return p.Large
	}
	return p.Small
}
