package raftstore

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// progress is the newest command that has been applied, and those who wait for later ones. Each is woken once: if
// every command woke all, hundreds of proposals would keep the processors from the node's heartbeats.
type progress struct {
	applied atomic.Uint64 // heartbeats read it without the lock

	mu      sync.Mutex
	waiting []*waiter // by index
}

type waiter struct {
	index   uint64
	reached chan struct{}
}

func (p *progress) advance(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applied.Store(index)
	due := p.upTo(index)
	for _, w := range p.waiting[:due] {
		close(w.reached)
	}
	p.waiting = slices.Delete(p.waiting, 0, due)
}

// upTo counts the waiters for a command and for those before it. mu is held.
func (p *progress) upTo(index uint64) int {
	n, _ := slices.BinarySearchFunc(p.waiting, index, func(w *waiter, index uint64) int {
		return cmp.Or(cmp.Compare(w.index, index), -1)
	})
	return n
}

// expect returns nil if the command has been applied. Who stops waiting earlier must call abandon.
func (p *progress) expect(index uint64) *waiter {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.applied.Load() >= index {
		return nil
	}
	w := &waiter{index, make(chan struct{})}
	p.waiting = slices.Insert(p.waiting, p.upTo(index), w)
	return w
}

func (p *progress) abandon(w *waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.waiting, w); i >= 0 {
		p.waiting = slices.Delete(p.waiting, i, i+1)
	}
}
