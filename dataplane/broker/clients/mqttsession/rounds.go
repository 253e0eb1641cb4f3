package mqttsession

import (
	"context"
	"sync"
	"sync/atomic"

	"warren/metadata/base/retry"
)

// rounds lets the devices of a virtual host share their questions to the other nodes. A link takes only some thousand calls at a
// time, and a crowd of devices must leave room for all other calls.
type rounds struct {
	mu      sync.Mutex
	byVHost map[string]*round
}

type round struct {
	question     retry.Question
	begun, ended atomic.Uint64
	callers      int // under rounds.mu
}

// share returns when ctx ends, or after some caller's ask that has begun after this call. Only one ask of a virtual host runs at a
// time. It does not count if its caller's ctx has ended meanwhile.
func (all *rounds) share(ctx context.Context, vhost string, ask func()) {
	r := all.enter(vhost)
	defer all.leave(vhost, r)
	before := r.begun.Load()
	_ = r.question.Ask(ctx, func() bool { return r.ended.Load() > before }, func() error { // it fails only when ctx ends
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
