package driver

import (
	"sync"
	"time"

	"warren/dataplane/link"
)

// lateness is how long a lazy frame, which is not urgent (gm.Output.Lazy), may wait to leave together with another frame of its ring.
const lateness = link.MaxFlushDelay

// maxLazy is how many lazy frames of a member may wait for one node.
const maxLazy = 64

// lazyFlusher tracks the members that are holding back lazy frames, and makes them send those frames in time. Its timer runs only while
// there are such members.
type lazyFlusher struct {
	mu      sync.Mutex
	due     map[*Member]time.Time
	timer   *time.Timer
	stopped bool
}

// add schedules evFlushLazy for a member after lateness, unless the member is removed first.
func (l *lazyFlusher) add(m *Member) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return
	}
	if l.due == nil {
		l.due = map[*Member]time.Time{}
	}
	l.due[m] = time.Now().Add(lateness)
	switch {
	case l.timer == nil:
		l.timer = time.AfterFunc(lateness, l.release)
	case len(l.due) == 1: // restarted, so that it never fires while a single ring is in steady use
		l.timer.Reset(lateness)
	}
}

func (l *lazyFlusher) remove(m *Member) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.due, m)
}

// release posts evFlushLazy to the members whose time is up. It includes those whose time is nearly up, so that the timer fires seldom.
func (l *lazyFlusher) release() {
	var members []*Member
	l.mu.Lock()
	now, next := time.Now(), lateness
	for m, due := range l.due {
		if left := due.Sub(now); left > lateness/4 {
			next = min(next, left)
			continue
		}
		members = append(members, m)
		delete(l.due, m)
	}
	if len(l.due) > 0 && !l.stopped {
		l.timer.Reset(next)
	} else {
		l.due = nil // a map keeps the memory of its largest size
	}
	l.mu.Unlock()
	for _, m := range members {
		_ = m.actor.post(event{kind: evFlushLazy, member: m}, false)
	}
}

func (l *lazyFlusher) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	if l.timer != nil {
		l.timer.Stop()
	}
}
