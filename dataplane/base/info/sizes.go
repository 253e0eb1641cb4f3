package info

// SizeBounds are the upper bounds, in bytes, of the buckets in which published messages are counted. They equal RabbitMQ's, because its
// dashboard refers to them. One more bucket counts all larger messages.
var SizeBounds = [...]int{100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 50_000_000, 100_000_000}

// Sizes counts published messages by the size of their bodies.
type Sizes struct {
	Counts [len(SizeBounds) + 1]uint64 `json:"counts"` // by bucket of SizeBounds
	Bytes  uint64                      `json:"bytes"`  // the total of all bodies
}
