package queuehost

import (
	"context"
	"errors"
	"sync"

	"warren/dataplane/link"
)

const callUsage = "vhost.bytes"

// usage adds up the bodies in the queues whose masters are here, so that a quota wakes no queue.
type usage struct {
	mu      sync.Mutex
	byVHost map[string]int64
}

// countUsage goes by the queue's record, so that a master counts before it acts.
func (c *queueCopy) countUsage() {
	var held int64
	if c.replica != nil && c.q.Master == c.host.cfg.Self.Name {
		held = c.replica.Store().Stats().Bytes
	}
	if held == c.counted {
		return
	}
	u := &c.host.usage
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byVHost == nil {
		u.byVHost = map[string]int64{}
	}
	if sum := u.byVHost[c.q.Vhost] + held - c.counted; sum != 0 {
		u.byVHost[c.q.Vhost] = sum
	} else {
		delete(u.byVHost, c.q.Vhost)
	}
	c.counted = held
}

func (s Server) usage(_ context.Context, vhosts []string) (map[string]int64, error) {
	h := s.Host()
	if h == nil {
		return nil, errors.New("the node hosts no queues at present")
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

// Usage is how many bytes of bodies the masters on a node hold for each of some virtual hosts.
func (r Remote) Usage(ctx context.Context, node string, vhosts []string) (map[string]int64, error) {
	return link.Ask[map[string]int64](ctx, r, node, callUsage, vhosts)
}
