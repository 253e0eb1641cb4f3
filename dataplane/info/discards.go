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
	// queue from there; Cycle counts one for each queue that was passed over.
	DeadLettered uint64 `json:"dead_lettered"`
	Cycle        uint64 `json:"dead_letter_cycle"`
	NoExchange   uint64 `json:"dead_letter_exchange_missing"`
	Unroutable   uint64 `json:"dead_letter_unroutable"`
}

// Count adds n messages that a queue gave up.
func (d *Discards) Count(cause Cause, lettered bool, n uint64) {
	*[Causes]*uint64{&d.Expired, &d.OverLength, &d.Rejected, &d.DeliveryLimit}[cause] += n
	if lettered {
		d.DeadLettered += n
	}
}
