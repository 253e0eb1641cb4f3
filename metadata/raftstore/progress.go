package raftstore

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// progress holds the index of the newest applied command, and the callers that wait for later ones. A waiter is woken only when its own
// index is reached. If every command woke all waiters, hundreds of proposals would starve the node's heartbeats of processor time.
type progress struct {
	applied atomic.Uint64 // heartbeats read it without the lock

	mu      sync.Mutex
	waiting []*waiter // by index
}

type waiter struct {
	index   uint64
	reached chan struct{}
}

// advance records that the command at index is applied, and wakes the waiters for it and for earlier ones.
func (p *progress) advance(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applied.Store(index)
	due := p.waitersUpTo(index)
	for _, w := range p.waiting[:due] {
		close(w.reached)
	}
	p.waiting = slices.Delete(p.waiting, 0, due)
}

// waitersUpTo counts the waiters for a command and for those before it. mu is held.
func (p *progress) waitersUpTo(index uint64) int {
	n, _ := slices.BinarySearchFunc(p.waiting, index, func(w *waiter, index uint64) int {
		return cmp.Or(cmp.Compare(w.index, index), -1) // an equal index counts as lower, so the search ends behind it
	})
	return n
}

// addWaiter registers a waiter for the command at index, or returns nil if that command is applied already. A caller that stops waiting
// early must call removeWaiter.
func (p *progress) addWaiter(index uint64) *waiter {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.applied.Load() >= index {
		return nil
	}
	w := &waiter{index, make(chan struct{})}
	p.waiting = slices.Insert(p.waiting, p.waitersUpTo(index), w)
	return w
}

// removeWaiter removes a waiter that has not been woken.
func (p *progress) removeWaiter(w *waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.waiting, w); i >= 0 {
		p.waiting = slices.Delete(p.waiting, i, i+1)
	}
}
