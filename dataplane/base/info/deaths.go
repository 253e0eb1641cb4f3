package info

// Cause is why a queue gave a message up.
type Cause int

// All causes.
const (
	Expired Cause = iota
	OverLength
	Rejected
	OverDeliveryLimit
	Causes
)

// String returns RabbitMQ's name.
func (c Cause) String() string {
	return [Causes]string{"expired", "maxlen", "rejected", "delivery_limit"}[c]
}

// Deaths count the messages that the queues of one type gave up for one cause.
type Deaths struct {
	Cause        string `json:"cause"`
	Dropped      uint64 `json:"dropped"` // for want of a dead letter exchange
	DeadLettered uint64 `json:"dead_lettered"`
	Quorum       bool   `json:"quorum,omitempty"`
	AtLeastOnce  uint64 `json:"at_least_once,omitempty"` // dead letters of that strategy, which are not in DeadLettered
}
