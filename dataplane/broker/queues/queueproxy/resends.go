package queueproxy

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"

	"warren/dataplane/message"
)

// A shovel or federation link publishes a message again until it is confirmed. If the message is routed to queues A and B, and B is full
// and refuses it, each repeat would add another copy to A. This file remembers that A has the message, and sends the repeat only to B.

// maxPartial is how many partly refused messages a channel remembers: the largest prefetch count of a shovel.
const maxPartial = math.MaxUint16

// resends lets a publisher repeat a message that some of its queues refused, without a second copy in the others
// (amqpclient.SupportsResends). Messages with the same digest are interchangeable, so it does not matter which of them counts as the
// repeat.
type resends struct {
	partial map[[sha256.Size]byte][][]*Proxy // by digest: for each partly refused message, the queues that have it
	count   int
}

// ExpectResends has the channel remember which queues took a message that others refused. Call it before the first publish.
func (c *Channel) ExpectResends() {
	c.resends = &resends{partial: map[[sha256.Size]byte][][]*Proxy{}}
}

// digest identifies a message by its exchange, routing key, properties and body, so that its repeat is recognised.
func digest(m *message.Message) (sum [sha256.Size]byte) {
	h := sha256.New()
	fmt.Fprintf(h, "%q%q%q", m.Exchange, m.RoutingKey, m.Properties)
	h.Write(m.Body)
	h.Sum(sum[:0])
	return sum
}

// note remembers which queues have a message that others refused, unless maxPartial messages are remembered already. It
// is called with the channel's mu held.
func (r *resends) note(v *confirmTally) {
	if len(v.took) > 0 && r.count < maxPartial {
		key := digest(v.message)
		r.partial[key] = append(r.partial[key], v.took)
		r.count++
	}
}

// openTally begins a tally, which gathers the answers of all queues to the publish seq, and returns the targets to which the publish must
// go. For the repeat of a partly refused message, those are only the queues that lack it.
func (c *Channel) openTally(targets []*Proxy, seq uint64, m message.Message) []*Proxy {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := &confirmTally{}
	if r := c.resends; r != nil {
		kept := m
		v.message = &kept
		if r.count > 0 {
			v.took = r.take(digest(&kept))
			targets = slices.DeleteFunc(slices.Clone(targets), func(p *Proxy) bool { return slices.Contains(v.took, p) })
		}
	}
	v.missing = len(targets)
	if v.missing > 0 {
		c.confirmTallies[seq] = v
	}
	return targets
}

// take returns and forgets the queues that have a partly refused message with this digest, or nil if there is none.
func (r *resends) take(key [sha256.Size]byte) []*Proxy {
	all := r.partial[key]
	if len(all) == 0 {
		return nil
	}
	r.partial[key] = all[1:]
	if len(all) == 1 {
		delete(r.partial, key)
	}
	r.count--
	return all[0]
}
