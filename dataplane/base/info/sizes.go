package info

// SizeBounds are the largest sizes, in bytes, of the classes in which published messages are counted. They are those of RabbitMQ, whose
// dashboard names them. A further class has all larger messages.
var SizeBounds = [...]int{100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 50_000_000, 100_000_000}

// Sizes counts published messages by the size of their bodies.
type Sizes struct {
	Counts [len(SizeBounds) + 1]uint64 `json:"counts"` // by class
	Bytes  uint64                      `json:"bytes"`  // of all
}
