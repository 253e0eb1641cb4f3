package queueproxy

// Withholder is a Receiver that may keep deliveries from its client for a while, as a channel does whose global prefetch limit is reached.
// If the consumer ends meanwhile, those deliveries must return to their queue without counting as a delivery attempt.
type Withholder interface {
	// ReleaseWithheld gives up the withheld deliveries from a queue to one consumer, or to all consumers if tag is empty, and returns their IDs.
	// The client never gets them.
	ReleaseWithheld(from *Proxy, tag string) []uint64
}

// reclaimWithheld takes back the deliveries that the receiver has withheld from its client, of one consumer or of all if tag is
// empty. It marks them as unseen, and returns their IDs. It is called under the proxy's lock, so that no delivery comes
// in between.
func (c *Channel) reclaimWithheld(p *Proxy, tag string) []uint64 {
	w, withholds := c.to.(Withholder)
	if !withholds {
		return nil
	}
	ids := w.ReleaseWithheld(p, tag)
	p.core.MarkUnseen(c.key, ids)
	return ids
}

// requeueWithheld requeues the withheld deliveries of a consumer that has ended. It is called under the proxy's lock.
func (c *Channel) requeueWithheld(p *Proxy, tag string) {
	p.core.Requeue(c.key, c.reclaimWithheld(p, tag))
}
