package info

// Discards counts the messages that left a queue without a consumer, or were not let in.
type Discards struct {
	// Why they left. Rejected means without requeue; Refused are publishes that the queue answered with a nack and did not store.
	Expired       uint64 `json:"expired"`
	OverLength    uint64 `json:"maxlen"`
	Rejected      uint64 `json:"rejected"`
	DeliveryLimit uint64 `json:"delivery_limit"`
	Purged        uint64 `json:"purged"`
	Refused       uint64 `json:"refused"`

	// DeadLettered is how many of the first four were given to the dead letter exchange. The others count those that reached no
	// queue from there; Cycle and Declined count one for each queue that was passed over, or refused the letter.
	DeadLettered uint64 `json:"dead_lettered"`
	Cycle        uint64 `json:"dead_letter_cycle"`
	NoExchange   uint64 `json:"dead_letter_exchange_missing"`
	Unroutable   uint64 `json:"dead_letter_unroutable"`
	Declined     uint64 `json:"dead_letter_refused"`
	// Abandoned letters waited in their queue when its dead letter exchange was taken away. Malformed ones had headers
	// that could not be read or extended.
	Abandoned uint64 `json:"dead_letter_abandoned"`
	Malformed uint64 `json:"dead_letter_malformed"`
}

// Count adds n messages that a queue gave up.
func (d *Discards) Count(cause Cause, lettered bool, n uint64) {
	*[Causes]*uint64{&d.Expired, &d.OverLength, &d.Rejected, &d.DeliveryLimit}[cause] += n
	if lettered {
		d.DeadLettered += n
	}
}

// Destroyed counts the messages that the queue gave up without a dead letter exchange, and its dead letters that were
// dropped. Purged and refused messages are not among them, since somebody knows of those.
func (d *Discards) Destroyed() uint64 {
	givenUp := d.Expired + d.OverLength + d.Rejected + d.DeliveryLimit
	return givenUp - min(givenUp, d.DeadLettered) + d.Cycle + d.NoExchange + d.Unroutable + d.Declined + d.Abandoned + d.Malformed
}
