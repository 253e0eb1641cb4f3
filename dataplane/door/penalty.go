package door

// A queue may treat a requeued message as a failed attempt, and delay its next delivery. That penalty is meant for messages that a consumer
// could not process. This file covers the requeues that are no failures: a tool only looked at the message, or the node itself disconnected
// the consumer.

// InspectProperty is the client property of a connection that takes messages only to show them. Its channels requeue without penalty.
const InspectProperty = "warren.inspects"

// PenaltyWaiver is a ChannelBackend whose queues may apply a penalty, such as a retry delay, to requeued messages.
type PenaltyWaiver interface {
	// RequeueWithoutPenalty exempts the channel's future requeues from the penalty, because the client is not at fault.
	RequeueWithoutPenalty()
}

// WaivePenaltyIfLeaving exempts the deliveries that a closing channel requeues from the retry penalty of their queues, if the node itself
// has disconnected the client because it is stopping or its cluster is sealed. Call it before they are requeued.
func (ch *Channel) WaivePenaltyIfLeaving() {
	if backend, ok := ch.backend.(PenaltyWaiver); ok && (ch.client.IsShuttingDown() || ch.client.Ticket.Sealed()) {
		backend.RequeueWithoutPenalty()
	}
}
