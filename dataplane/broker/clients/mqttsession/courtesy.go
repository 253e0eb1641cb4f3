package mqttsession

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/exchange"
)

// A subscription takes some milliseconds, because the cluster has to agree on it. Programs written for a single-threaded broker subscribe
// with one client and immediately publish with another, without waiting for the SUBACK. A publish therefore waits briefly for matching
// subscriptions that are in progress on its node. This is only a courtesy, and is bounded so that it does not slow down a stream of
// messages.
const (
	courtesyWait = 100 * time.Millisecond
	// courtesyPause is the minimum time between two waits of the same publisher.
	courtesyPause = time.Second
	// maxPendingSubscriptions is how many subscriptions in progress are tracked at a time.
	maxPendingSubscriptions = 16
)

// pendingSubscription is a subscription in progress. done is closed when it has finished.
type pendingSubscription struct {
	vhost, pattern string
	done           chan struct{}
}

// subscriptionSet holds the subscriptions in progress on this node. Publishers read it without a lock.
type subscriptionSet struct {
	mu  sync.Mutex
	all atomic.Pointer[[]pendingSubscription] // replaced under mu, never changed
}

func (a *subscriptionSet) list() []pendingSubscription {
	if all := a.all.Load(); all != nil {
		return *all
	}
	return nil
}

// Subscribing implements door.Device. It announces a subscription with a binding key until done is called. A subscription beyond
// maxPendingSubscriptions is not announced, so no publish waits for it.
func (d *Device) Subscribing(pattern string) (done func()) {
	a := &d.service.pendingSubscriptions
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.list()) >= maxPendingSubscriptions {
		return func() {}
	}
	own := pendingSubscription{d.id.VHost, pattern, make(chan struct{})}
	a.all.Store(new(append(slices.Clone(a.list()), own)))
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.all.Store(new(slices.DeleteFunc(slices.Clone(a.list()), func(other pendingSubscription) bool { return other == own })))
		close(own.done)
	}
}

// AwaitSubscribers implements door.Device. It waits for the announced subscriptions that match a routing key, for at most courtesyWait in
// all.
func (d *Device) AwaitSubscribers(ctx context.Context, key string) {
	if d.lastCourtesyWait.IsZero() { // a first message may have arrived together with a SUBSCRIBE; let that goroutine run first
		d.lastCourtesyWait = time.Now().Add(-courtesyPause)
		runtime.Gosched()
	}
	all := d.service.pendingSubscriptions.list()
	if len(all) == 0 || time.Since(d.lastCourtesyWait) < courtesyPause {
		return
	}
	var late <-chan time.Time
	for _, a := range all {
		if a.vhost != d.id.VHost || !exchange.Matches(a.pattern, key) {
			continue
		}
		if late == nil {
			late, d.lastCourtesyWait = time.After(courtesyWait), time.Now()
		}
		select {
		case <-a.done:
		case <-late:
			return
		case <-ctx.Done():
			return
		}
	}
}
