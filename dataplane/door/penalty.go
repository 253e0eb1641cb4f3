package door

// Inspects is the client property of a connection that takes messages only to show them. Its channels requeue without penalty.
const Inspects = "warren.inspects"

// PenaltyWaiver is a ChannelBackend whose queues may delay what a consumer gives back.
type PenaltyWaiver interface {
	// RequeueWithoutPenalty says that the client is not to blame for what the channel gives back from now on.
	RequeueWithoutPenalty()
}

// WaivePenaltyIfLeaving exempts the deliveries that a closing channel gives back from the retry penalty of their queues, if the
// node itself has sent the client away because it stops or its cluster is sealed. It is called before they are given back.
func (ch *Channel) WaivePenaltyIfLeaving() {
	if backend, ok := ch.backend.(PenaltyWaiver); ok && (ch.client.Leaving() || ch.client.Ticket.Sealed()) {
		backend.RequeueWithoutPenalty()
	}
}
