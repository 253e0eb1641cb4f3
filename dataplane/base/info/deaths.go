package info

// Cause is the reason why a queue dropped or dead-lettered a message.
type Cause int

// The causes. Causes is their number.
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

// Deaths counts the messages that the queues of one type dropped or dead-lettered for one cause.
type Deaths struct {
	Cause        string `json:"cause"`
	Dropped      uint64 `json:"dropped"` // because the queue has no dead letter exchange
	DeadLettered uint64 `json:"dead_lettered"`
	Quorum       bool   `json:"quorum,omitempty"`
	AtLeastOnce  uint64 `json:"at_least_once,omitempty"` // dead-lettered with the at-least-once strategy; not included in DeadLettered
}
