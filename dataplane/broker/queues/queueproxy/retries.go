package queueproxy

import (
	"maps"
	"slices"
	"time"

	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/retry"
)

// retryPauses are the times between the attempts to publish a refused message. They grow, because thousands of devices may wait for one
// queue, and each refusal is replicated to the queue's copies.
var retryPauses = retry.Backoff{First: 100 * time.Millisecond, Max: 800 * time.Millisecond}

// retries offers refused publishes again, each to the one queue that has refused it, so that no other queue gets it twice. The
// channel's mu guards it.
type retries struct {
	patience time.Duration
	// lines hold the publishes for each queue until the timer fires. Later publishes join a line, so that they do not overtake the waiting
	// ones.
	lines map[*Proxy][]heldPublish
	// deadlines say, by sequence number, from when on a refusal is final.
	deadlines map[uint64]time.Time
	timer     *time.Timer   // nil while no line waits
	pauses    retry.Backoff // the back-off, which is reset when a queue accepts a repeat
}

// RetryRefusals makes the channel retry refused publishes for at most the given time, before it reports the refusal to the Receiver. It
// must be called before the channel's first publish.
func (c *Channel) RetryRefusals(patience time.Duration) {
	c.retries = &retries{patience: patience, pauses: retryPauses}
}

// repeatKey returns the channel identity under which retries are published. Its ResendMark keeps a queue with reject-publish-dlx from
// making a dead letter of each attempt. A channel that has this mark itself must not call RetryRefusals.
func (c *Channel) repeatKey() origin.Channel {
	key := c.key
	key.Channel |= protocol.ResendMark
	return key
}

// retryLater keeps a publish for the next attempt, and reports whether there is time for one. It is called with mu held.
func (c *Channel) retryLater(p *Proxy, h heldPublish) bool {
	r := c.retries
	if r == nil || c.closed {
		return false
	}
	if r.lines == nil {
		r.lines, r.deadlines = map[*Proxy][]heldPublish{}, map[uint64]time.Time{}
	}
	deadline, again := r.deadlines[h.seq]
	if !again {
		r.deadlines[h.seq] = time.Now().Add(r.patience)
	} else if time.Now().After(deadline) {
		return false
	}
	c.addRetry(p, h)
	return true
}

// addRetry puts a publish into a queue's line, in the order of publishing. It is called with mu held.
func (c *Channel) addRetry(p *Proxy, h heldPublish) {
	r := c.retries
	line := r.lines[p]
	at := len(line)
	for at > 0 && line[at-1].seq > h.seq {
		at--
	}
	r.lines[p] = slices.Insert(line, at, h)
	if r.timer == nil {
		r.timer = time.AfterFunc(r.pauses.Next(), c.retryAll)
	}
}

// queueBehindRetries puts a new publish behind those that wait for another attempt at its queue, and reports whether there are any. It is
// called under the proxy's lock.
func (c *Channel) queueBehindRetries(p *Proxy, h *heldPublish) bool {
	if c.retries == nil || h.seq == 0 { // a seq of 0: the publish gets no confirm, so it is never retried
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.retries.lines[p]) > 0 && c.retryLater(p, *h)
}

// retryAll offers the waiting publishes to their queues again.
func (c *Channel) retryAll() {
	c.mu.Lock()
	c.retries.timer = nil
	proxies := slices.Collect(maps.Keys(c.retries.lines))
	c.mu.Unlock()
	for _, p := range proxies {
		p.do(func(*origin.Attachment) { c.retryLine(p) })
	}
}

// retryLine offers one queue its waiting publishes again. It is called under the proxy's lock.
func (c *Channel) retryLine(p *Proxy) {
	c.mu.Lock()
	line := c.retries.lines[p]
	delete(c.retries.lines, p)
	c.mu.Unlock()
	for len(line) > 0 && c.offerToCore(p, &line[0]) {
		line = line[1:]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := 0; i < len(line) && !c.closed; i++ { // the proxy has no room, which is no refusal
		c.addRetry(p, line[i])
	}
}

// endRetries gives up the publishes that wait for another attempt. They were not confirmed. It is called with mu held.
func (c *Channel) endRetries() {
	c.closed = true
	if r := c.retries; r != nil {
		clear(r.lines)
		if r.timer != nil {
			r.timer.Stop()
		}
	}
}
