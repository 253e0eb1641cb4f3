// Package tasks runs goroutines that have an owner who waits for them.
package tasks

import "sync"

// Group is a set of goroutines. The zero value is ready for use. All methods may be called from any goroutine.
type Group struct {
	wg    sync.WaitGroup
	mu    sync.RWMutex
	ended bool
}

// Go runs f on a goroutine of its own. After Wait was called it does nothing: whoever starts a task when its owner ends must not
// rely on it.
func (g *Group) Go(f func()) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if !g.ended {
		g.wg.Go(f)
	}
}

// Wait ends the group: it returns when every goroutine has ended, and none begins any more. The owner tells them to end before.
func (g *Group) Wait() {
	g.mu.Lock()
	g.ended = true
	g.mu.Unlock()
	g.wg.Wait()
}
