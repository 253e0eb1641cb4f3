package info

// Discards counts the messages that left a queue without being consumed, and the publishes that the queue refused.
type Discards struct {
	// These count by reason. Rejected means rejected without requeue. Refused counts publishes that the queue answered with a nack and did
	// not store.
	Expired       uint64 `json:"expired"`
	OverLength    uint64 `json:"maxlen"`
	Rejected      uint64 `json:"rejected"`
	DeliveryLimit uint64 `json:"delivery_limit"`
	Purged        uint64 `json:"purged"`
	Refused       uint64 `json:"refused"`

	// DeadLettered counts the messages of the first four reasons that were passed to the dead letter exchange. The following fields count
	// dead letters that reached no queue from there. Cycle and Declined count once for each target queue that was skipped, or that refused
	// the message.
	DeadLettered uint64 `json:"dead_lettered"`
	Cycle        uint64 `json:"dead_letter_cycle"`
	NoExchange   uint64 `json:"dead_letter_exchange_missing"`
	Unroutable   uint64 `json:"dead_letter_unroutable"`
	Declined     uint64 `json:"dead_letter_refused"`
	// Abandoned counts dead letters that still waited in their queue when its dead letter exchange was unset. Malformed counts those whose
	// headers could not be read or extended.
	Abandoned uint64 `json:"dead_letter_abandoned"`
	Malformed uint64 `json:"dead_letter_malformed"`
}

// Count adds n messages that left the queue for a cause. lettered says whether they were dead-lettered.
func (d *Discards) Count(cause Cause, lettered bool, n uint64) {
	*[NumCauses]*uint64{&d.Expired, &d.OverLength, &d.Rejected, &d.DeliveryLimit}[cause] += n
	if lettered {
		d.DeadLettered += n
	}
}

// Destroyed returns the number of messages that the queue dropped for lack of a dead letter exchange, plus its dead letters that were
// dropped. Purged and refused messages are not included, because the operator or the publisher knows about them.
func (d *Discards) Destroyed() uint64 {
	givenUp := d.Expired + d.OverLength + d.Rejected + d.DeliveryLimit
	return givenUp - min(givenUp, d.DeadLettered) + d.Cycle + d.NoExchange + d.Unroutable + d.Declined + d.Abandoned + d.Malformed
}
