package driver

import (
	"sync"
	"time"

	"warren/dataplane/link"
)

// lateness bounds how long a lazy frame (gm.Output) waits for another one of its ring.
const lateness = link.Lateness

// maxLazy bounds how many of them wait for one node.
const maxLazy = 64

// lateMembers are the members that keep lazy frames. There is a timer only while there are some.
type lateMembers struct {
	mu      sync.Mutex
	due     map[*Member]time.Time
	timer   *time.Timer
	stopped bool
}

// add has evLate posted to a member, unless it is removed before.
func (l *lateMembers) add(m *Member) {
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
	case len(l.due) == 1: // so it never fires while a ring is in steady use
		l.timer.Reset(lateness)
	}
}

func (l *lateMembers) remove(m *Member) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.due, m)
}

// release has the members send what they keep. Those that are nearly due go along, so that the timer fires seldom.
func (l *lateMembers) release() {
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
		_ = m.actor.post(event{kind: evLate, member: m}, false)
	}
}

func (l *lateMembers) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	if l.timer != nil {
		l.timer.Stop()
	}
}
