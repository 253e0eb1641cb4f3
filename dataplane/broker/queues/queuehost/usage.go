package queuehost

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"warren/dataplane/gm/driver"
	"warren/dataplane/link"
	"warren/dataplane/storage/backingqueue"
)

const callUsage = "vhost.bytes"

// messageCharge is how many bytes a message counts for in a virtual host's quota, besides its own size. Its entry in the index takes up to
// an eighth of that in memory, so a quota bounds memory too.
const messageCharge = 256

// footprint returns how many bytes the messages of a copy count for in a quota.
func footprint(s backingqueue.Stats) int64 { return s.Stored + messageCharge*int64(s.Messages) }

// usage keeps the sum of the footprints of the queues whose masters are on this node, so that checking a quota wakes no queue.
type usage struct {
	started atomic.Bool // the node has been given its initial copies
	whole   atomic.Bool // those copies have been counted

	mu      sync.Mutex
	byVHost map[string]int64
}

// countUsage updates this copy's part of its virtual host's usage. A copy counts as soon as the metadata name it master, even before it
// acts.
func (c *queueCopy) countUsage() {
	var held int64
	if c.replica != nil && c.q.Master == c.host.cfg.Self.Name {
		held = footprint(c.replica.Store().Stats())
	}
	counted := c.counted.Load()
	if held == counted {
		return
	}
	u := &c.host.usage
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byVHost == nil {
		u.byVHost = map[string]int64{}
	}
	if sum := u.byVHost[c.q.Vhost] + held - counted; sum != 0 {
		u.byVHost[c.q.Vhost] = sum
	} else {
		delete(u.byVHost, c.q.Vhost)
	}
	c.counted.Store(held)
}

// awaitInitialCount waits for the masters that a starting node has yet to open, so that their queues are not counted as empty.
func (h *Host) awaitInitialCount(ctx context.Context) error {
	if h.usage.whole.Load() {
		return nil
	}
	for _, c := range h.all() {
		if c.record.Load().Master != h.cfg.Self.Name {
			continue
		}
		if err := c.actor.Do(ctx, c.countUsage); err != nil && !errors.Is(err, driver.ErrClosed) {
			return err
		}
	}
	h.usage.whole.Store(true)
	return nil
}

// usage answers callUsage with the footprints of the masters on this node, by virtual host.
func (s Server) usage(ctx context.Context, vhosts []string) (map[string]int64, error) {
	h := s.Host()
	if h == nil || !h.usage.started.Load() {
		return nil, errors.New("the node hosts no queues at present")
	}
	if err := h.awaitInitialCount(ctx); err != nil {
		return nil, err
	}
	h.usage.mu.Lock()
	defer h.usage.mu.Unlock()
	held := map[string]int64{}
	for _, vhost := range vhosts {
		if bytes := h.usage.byVHost[vhost]; bytes > 0 {
			held[vhost] = bytes
		}
	}
	return held, nil
}

// Usage returns the total footprint of the masters on a node, for each of the given virtual hosts.
func (r Remote) Usage(ctx context.Context, node string, vhosts []string) (map[string]int64, error) {
	return link.Ask[map[string]int64](ctx, r, node, callUsage, vhosts)
}
