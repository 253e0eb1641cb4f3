package door

// Inspects is the client property of a connection that takes messages only to show them. Its channels are excused.
const Inspects = "warren.inspects"

// Excuser is a ChannelBackend whose queues may delay what a consumer gives back.
type Excuser interface {
	// Excuse says that the client is not to blame for what the channel gives back from now on.
	Excuse()
}

// ExcuseIfLeaving is called before an ending channel gives its deliveries back: the node may have sent the client away, because it stops
// or its cluster is sealed.
func (ch *Channel) ExcuseIfLeaving() {
	if backend, ok := ch.backend.(Excuser); ok && (ch.client.Leaving() || ch.client.Ticket.Sealed()) {
		backend.Excuse()
	}
}
