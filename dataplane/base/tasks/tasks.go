// Package tasks runs goroutines that have an owner who waits for them.
package tasks

import (
	"sync"

	"warren/metadata/base/rwlock"
)

// Group is a set of goroutines. The zero value is ready for use. All methods may be called from any goroutine.
type Group struct {
	wg    sync.WaitGroup
	mu    rwlock.Mutex
	ended bool
}

// Go runs f on a new goroutine. Once Wait has been called, Go does nothing, so a caller that may race with the owner's shutdown cannot rely
// on f being run.
func (g *Group) Go(f func()) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if !g.ended {
		g.wg.Go(f)
	}
}

// Wait prevents new goroutines from starting, and returns when all running ones have ended. The owner must first tell them to end.
func (g *Group) Wait() {
	g.mu.Lock()
	g.ended = true
	g.mu.Unlock()
	g.wg.Wait()
}
