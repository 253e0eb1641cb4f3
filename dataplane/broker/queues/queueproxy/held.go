package queueproxy

import (
	"errors"
	"time"

	"warren/dataplane/message"
	"warren/dataplane/origin"
)

// A proxy, the node's half of one queue, keeps only a limited number of unconfirmed publishes. A publish for which it has no room is held
// by its channel. The channel has one line of held publishes for each proxy, and later publishes join that line, so none can overtake
// another. A line changes only under its proxy's lock, so the output Unblocked of the proxy's core cannot be missed.

// heldPublish is a publish for one queue. number is its place among the channel's publishes, and seq its number for the
// confirm, or 0.
type heldPublish struct {
	number    uint64
	seq       uint64
	m         message.Message
	arrivedAt time.Duration // when the publish arrived; see arrivalTime
	repeat    bool          // the queue has refused it before
}

// room lets a publisher wait for a held publish. missing counts the queues that have not taken the publish yet, and closed is closed when
// none is left.
type room struct {
	missing int
	closed  chan struct{}
}

// publishTo hands a message to one proxy, or holds it if the proxy has no room or earlier messages still wait for that proxy. The proxy's outputs
// wait until its flush.
func (c *Channel) publishTo(p *Proxy, h *heldPublish) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.queueBehindRetries(p, h) {
		return
	}
	if len(c.heldFor(p)) > 0 || !c.offerToCore(p, h) {
		c.hold(p, h)
	}
}

// offerToCore gives a message to a proxy's core, and returns false if the core has no room. A queue that was deleted since the message was routed counts
// as having answered. It is called under the proxy's lock.
func (c *Channel) offerToCore(p *Proxy, h *heldPublish) bool {
	p.registerChannel(c)
	key := c.key
	// A retry of a refused publish goes under another identity, so that a queue with reject-publish-dlx does not make a dead letter of each
	// attempt.
	if h.repeat && !p.deleted {
		key = c.repeatKey()
		p.channels[key] = c
	}
	_, err := p.core.Publish(key, h.m)
	switch {
	case errors.Is(err, origin.ErrBlocked):
		return false
	case err == nil:
		c.notePublished(p, h)
	case h.seq != 0:
		c.countDeletedQueue(p, h.seq)
	}
	return true
}

// heldFor returns the publishes that wait for room at a proxy, the oldest first. It is called under the proxy's lock.
func (c *Channel) heldFor(p *Proxy) []heldPublish {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held[p]
}

// hold adds a publish to the line of a proxy. It is called under the proxy's lock.
func (c *Channel) hold(p *Proxy, h *heldPublish) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held == nil {
		c.held, c.heldWaits = map[*Proxy][]heldPublish{}, map[uint64]*room{}
	}
	c.held[p] = append(c.held[p], *h)
	p.held++
	if c.heldWaits[h.number] == nil {
		c.heldWaits[h.number] = &room{closed: make(chan struct{})}
	}
	c.heldWaits[h.number].missing++
}

// retryHeld offers a proxy the publishes that wait for it, in their order, until it has no room again.
func (c *Channel) retryHeld(p *Proxy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	line, taken := c.heldFor(p), 0
	for taken < len(line) && c.offerToCore(p, &line[taken]) {
		taken++
	}
	p.processOutputs()
	c.release(p, taken)
}

// release removes the first publishes from the line of a proxy, and ends the wait of each that is now in no line. It is called under the proxy's
// lock.
func (c *Channel) release(p *Proxy, count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	line := c.held[p]
	p.held -= uint64(count)
	for _, h := range line[:count] {
		r := c.heldWaits[h.number]
		r.missing--
		if r.missing == 0 {
			close(r.closed)
			delete(c.heldWaits, h.number)
		}
	}
	clear(line[:count]) // so that the rest of the line does not keep their bodies in memory
	if count == len(line) {
		delete(c.held, p)
	} else {
		c.held[p] = line[count:]
	}
}
