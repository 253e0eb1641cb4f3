package tasks

import "sync"

// Line runs functions in the order in which they come, a limited number at a time. Its methods may be called from any goroutine.
type Line struct {
	Group *Group // owns the goroutines
	Limit int

	mu      sync.Mutex
	waiting []func()
	workers int
}

// Go has f run, and does not wait.
func (l *Line) Go(f func()) {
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

// next takes the first function that waits. After nil the caller works no more.
func (l *Line) next() func() {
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
