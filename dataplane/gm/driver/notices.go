package driver

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// manyActors is from how many actors on a notice wakes only the busy ones at once.
	manyActors = 2000
	// headStart is how long the others sleep on then, and the line stands: about what the failover of a busy queue takes.
	headStart = 400 * time.Millisecond
	// headStartPerActor lengthens it, because that failover waits until the metadata of all queues have changed.
	headStartPerActor = 10 * time.Microsecond
)

// notice is an event for every actor. Notices form a list, and each actor knows the last one that it has taken. It takes the newer ones
// before any other event, so they keep their order among what is posted, and yet a notice costs nothing for an actor until it runs.
type notice struct {
	event
	next atomic.Pointer[notice]
}

// audience are the actors that notices go to.
type audience struct {
	last atomic.Pointer[notice] // grows under Host.mu

	mu    sync.Mutex
	all   map[*Actor]struct{}
	busy  map[*Actor]struct{} // and some that were
	sweep *time.Timer         // wakes all
}

func (s *audience) init() {
	s.last.Store(&notice{})
	s.all, s.busy = map[*Actor]struct{}{}, map[*Actor]struct{}{}
}

// Announce posts an event to every actor that exists. If they are many, those that are not busy handle it a moment later.
func (h *Host) Announce(ev any) {
	h.mu.Lock()
	h.audience.add(event{kind: evPosted, ev: ev})
	h.mu.Unlock()
	h.wake()
}

// BusyHandlers are the handlers of the actors that count as busy.
func (h *Host) BusyHandlers() (busy []Handler) {
	h.audience.mu.Lock()
	defer h.audience.mu.Unlock()
	for a := range h.audience.busy {
		if a.IsBusy() {
			busy = append(busy, a.handler)
		}
	}
	return busy
}

// Yield has the actors that are not busy stand for a while, if they are many.
func (h *Host) Yield(d time.Duration) {
	h.audience.mu.Lock()
	defer h.audience.mu.Unlock()
	if len(h.audience.all) >= manyActors {
		h.workers.pause(d)
	}
}

// add is called with Host.mu held; Host.wake follows.
func (s *audience) add(e event) {
	last := s.last.Load()
	e.notice = last.notice + 1
	n := &notice{event: e}
	last.next.Store(n)
	s.last.Store(n)
}

// wake has the actors take the notices.
func (h *Host) wake() {
	s := &h.audience
	s.mu.Lock()
	maps.DeleteFunc(s.busy, func(a *Actor, _ struct{}) bool { return a.unlist() })
	now := s.all
	if len(s.all) >= manyActors && len(s.busy) > 0 {
		now = s.busy
		if s.sweep == nil {
			lead := max(headStart, time.Duration(len(s.all))*headStartPerActor)
			h.workers.pause(lead)
			s.sweep = time.AfterFunc(lead, h.wakeAll)
		}
	}
	actors := slices.Collect(maps.Keys(now))
	s.mu.Unlock()
	for _, a := range actors {
		a.wake()
	}
}

func (h *Host) wakeAll() {
	s := &h.audience
	s.mu.Lock()
	s.sweep = nil
	actors := slices.Collect(maps.Keys(s.all))
	s.mu.Unlock()
	for _, a := range actors {
		a.wake()
	}
}

func (s *audience) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sweep != nil {
		s.sweep.Stop()
	}
}

func (s *audience) enter(a *Actor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.noticed, s.all[a] = s.last.Load(), struct{}{}
}

func (s *audience) leave(a *Actor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, a)
	delete(s.busy, a)
}

// list notes an actor that has become busy.
func (s *audience) list(a *Actor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, there := s.all[a]; there {
		a.listed.Store(true)
		s.busy[a] = struct{}{}
	}
}

// unlist reports whether the actor is not busy any more, and has its next Busy list it again.
func (a *Actor) unlist() bool {
	a.listed.Store(false)
	if !a.IsBusy() { // in this order, so that a Busy in between is not missed
		return true
	}
	a.listed.Store(true)
	return false
}

// wake has the actor run if a notice waits for it.
func (a *Actor) wake() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.closed.Load() && a.noticed.next.Load() != nil {
		_ = a.start() // the host is closing
	}
}

// takeNotices puts the new notices into the mailbox. a.mu is held.
func (a *Actor) takeNotices() {
	for n := a.noticed.next.Load(); n != nil; n = n.next.Load() {
		a.noticed = n
		a.append(n.event)
	}
}
