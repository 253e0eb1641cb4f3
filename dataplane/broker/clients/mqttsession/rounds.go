package mqttsession

import (
	"context"
	"sync"
	"sync/atomic"

	"warren/metadata/base/retry"
)

// rounds coalesces the requests that the MQTT clients of a virtual host make to the other nodes, so that many clients share one round of
// requests. A link between nodes carries only a few thousand calls at a time, and a crowd of clients must leave room for all other calls.
type rounds struct {
	mu      sync.Mutex
	byVHost map[string]*round
}

// round is the state of one virtual host. begun and ended are the numbers of the last round that began and of the last that completed.
type round struct {
	coalescer    retry.Coalescer
	begun, ended atomic.Uint64
	callers      int // guarded by rounds.mu
}

// share returns when ctx ends, or when a run of ask that began after this call has completed; that may be another caller's ask. Only one
// ask runs at a time for each virtual host. A run does not count if its caller's ctx ended meanwhile.
func (all *rounds) share(ctx context.Context, vhost string, ask func()) {
	r := all.enter(vhost)
	defer all.leave(vhost, r)
	before := r.begun.Load()
	_ = r.coalescer.Ask(ctx, func() bool { return r.ended.Load() > before }, func() error { // it fails only when ctx ends
		number := r.begun.Add(1)
		ask()
		if ctx.Err() == nil {
			r.ended.Store(number)
		}
		return nil
	})
}

func (all *rounds) enter(vhost string) *round {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byVHost == nil {
		all.byVHost = map[string]*round{}
	}
	if all.byVHost[vhost] == nil {
		all.byVHost[vhost] = &round{}
	}
	r := all.byVHost[vhost]
	r.callers++
	return r
}

func (all *rounds) leave(vhost string, r *round) {
	all.mu.Lock()
	defer all.mu.Unlock()
	r.callers--
	if r.callers == 0 {
		delete(all.byVHost, vhost)
	}
}
