package info

// Cause is the reason why a queue dropped or dead-lettered a message.
type Cause int

// The causes. NumCauses is their number.
const (
	Expired Cause = iota
	OverLength
	Rejected
	OverDeliveryLimit
	NumCauses
)

// String returns RabbitMQ's name.
func (c Cause) String() string {
	return [NumCauses]string{"expired", "maxlen", "rejected", "delivery_limit"}[c]
}

// DiscardCounts counts the messages that the queues of one type dropped or dead-lettered for one cause.
type DiscardCounts struct {
	Cause        string `json:"cause"`
	Dropped      uint64 `json:"dropped"` // because the queue has no dead letter exchange
	DeadLettered uint64 `json:"dead_lettered"`
	Quorum       bool   `json:"quorum,omitempty"`
	AtLeastOnce  uint64 `json:"at_least_once,omitempty"` // dead-lettered with the at-least-once strategy; not included in DeadLettered
}
