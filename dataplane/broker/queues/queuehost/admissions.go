package queuehost

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/storage/backingqueue"
)

// admissions follows the requests of this node's masters for mirrors; see mastership.Admissions. A master waits for a second copy only while
// earlier requests are admitted, so the requests have to be served in their order. The lanes keep that order for proposals, and
// longestWaiting tells the mirrors' nodes in which order to offer their copies.
type admissions struct {
	mu      sync.Mutex
	history mastership.Admissions
	awaited map[backingqueue.ID]awaitedOffer // by the queue whose master holds confirms back
}

// awaitedOffer is a master's wait for the offer of a joining copy on node.
type awaitedOffer struct {
	queue   backingqueue.ID
	node    string
	request mastership.Request
}

// NewRequest implements mastership.RequestOrder.
func (a *admissions) NewRequest() mastership.Request {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.history.NewRequest()
}

// LastBefore implements mastership.RequestOrder.
func (a *admissions) LastBefore(r mastership.Request) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.history.LastBefore(r)
}

// admitted records that a request is admitted. It reads the clock under the lock, so that the recorded times never decrease.
func (a *admissions) admitted(r mastership.Request, clock func() time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.history.Admitted(r, clock())
}

// await notes a master's wait for an offer, until stopAwaiting is called for its queue.
func (a *admissions) await(offer awaitedOffer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.awaited == nil {
		a.awaited = map[backingqueue.ID]awaitedOffer{}
	}
	a.awaited[offer.queue] = offer
}

func (a *admissions) stopAwaiting(queue backingqueue.ID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if delete(a.awaited, queue); len(a.awaited) == 0 {
		a.awaited = nil
	}
}

// longestWaiting returns up to most queues whose masters wait for an offer from a node, in the order of their requests.
func (a *admissions) longestWaiting(node string, most int) (queues []uint64) {
	var offers []awaitedOffer
	a.mu.Lock()
	for _, offer := range a.awaited {
		if offer.node == node {
			offers = append(offers, offer)
		}
	}
	a.mu.Unlock()
	slices.SortFunc(offers, func(a, b awaitedOffer) int { return cmp.Compare(a.request, b.request) })
	for _, offer := range offers[:min(most, len(offers))] {
		queues = append(queues, uint64(offer.queue))
	}
	return queues
}
