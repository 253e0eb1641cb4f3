package tasks

import "sync"

// WorkQueue is a work queue. It starts functions in the order of their submission, and runs at most Limit at a time. Its methods may be called
// from any goroutine.
type WorkQueue struct {
	Group *Group // owns the goroutines
	Limit int

	mu      sync.Mutex
	waiting []func()
	workers int
}

// Go queues f and returns at once.
func (l *WorkQueue) Go(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = append(l.waiting, f)
	if l.workers < l.Limit {
		l.workers++
		l.Group.Go(func() {
			for f := l.next(); f != nil; f = l.next() {
				f()
			}
		})
	}
}

// next removes the first waiting function. If there is none, it returns nil, and the calling worker must exit.
func (l *WorkQueue) next() func() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == 0 {
		l.waiting = nil
		l.workers--
		return nil
	}
	f := l.waiting[0]
	l.waiting[0], l.waiting = nil, l.waiting[1:]
	return f
}
