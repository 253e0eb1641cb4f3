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

// A subscription takes some milliseconds, since the cluster has to agree on it. Programs that were written for a broker with one thread
// subscribe with one client and publish with another at once, without waiting for the SUBACK. So a message lets a subscription go first
// that its node is making just then. That is a courtesy, and bounded so that it slows no stream of messages.
const (
	courtesyWait = 100 * time.Millisecond
	// courtesyPause is how long a publisher that has waited does not wait again.
	courtesyPause = time.Second
	// mostAnnounced is how many subscriptions are let go first at a time.
	mostAnnounced = 16
)

type announcement struct {
	vhost, pattern string
	done           chan struct{}
}

type announcements struct {
	mu  sync.Mutex
	all atomic.Pointer[[]announcement] // replaced under mu, never changed
}

func (a *announcements) list() []announcement {
	if all := a.all.Load(); all != nil {
		return *all
	}
	return nil
}

// Subscribing implements door.Device.
func (d *Device) Subscribing(pattern string) (done func()) {
	a := &d.service.announced
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.list()) >= mostAnnounced {
		return func() {}
	}
	own := announcement{d.id.VHost, pattern, make(chan struct{})}
	a.all.Store(new(append(slices.Clone(a.list()), own)))
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.all.Store(new(slices.DeleteFunc(slices.Clone(a.list()), func(other announcement) bool { return other == own })))
		close(own.done)
	}
}

// AwaitSubscribers implements door.Device.
func (d *Device) AwaitSubscribers(ctx context.Context, key string) {
	if d.waited.IsZero() { // a first message may have woken its reader together with that of a SUBSCRIBE, in either order
		d.waited = time.Now().Add(-courtesyPause)
		runtime.Gosched()
	}
	all := d.service.announced.list()
	if len(all) == 0 || time.Since(d.waited) < courtesyPause {
		return
	}
	var late <-chan time.Time
	for _, a := range all {
		if a.vhost != d.id.VHost || !exchange.Matches(a.pattern, key) {
			continue
		}
		if late == nil {
			late, d.waited = time.After(courtesyWait), time.Now()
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
