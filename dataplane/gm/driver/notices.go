package driver

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// This file delivers notices: events that concern every actor, such as a link that goes down. A node may have a hundred thousand idle
// queues, and waking them all at once would delay the failover of the few that clients use. So the busy actors get a head start.

const (
	// manyActors is the number of actors at which a notice wakes only the busy ones at once. An actor is busy while clients use it
	// (Actor.MarkBusy).
	manyActors = 2000
	// headStart is how long the actors that are not busy are then delayed. It is about the time that the failover of a busy queue takes.
	headStart = 400 * time.Millisecond
	// headStartPerActor lengthens the delay, because that failover waits until the metadata of all queues have changed.
	headStartPerActor = 10 * time.Microsecond
)

// notice is an event for every actor. Notices form a linked list, and each actor remembers the last one that it has taken. An actor takes
// the newer notices before any other event is added to its mailbox. So notices keep their order among posted events, and yet cost an actor
// nothing until it runs.
type notice struct {
	event
	next atomic.Pointer[notice]
}

// audience is the set of actors that receive notices.
type audience struct {
	last atomic.Pointer[notice] // the newest notice; changed under Host.mu

	mu    sync.Mutex
	all   map[*Actor]struct{}
	busy  map[*Actor]struct{} // may include actors that are no longer busy
	sweep *time.Timer         // wakes all actors after the busy ones' head start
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

// Yield suspends the actors that are not busy for d, if the host has at least manyActors.
func (h *Host) Yield(d time.Duration) {
	h.audience.mu.Lock()
	defer h.audience.mu.Unlock()
	if len(h.audience.all) >= manyActors {
		h.workers.pause(d)
	}
}

// add appends a notice. The caller holds Host.mu, and calls Host.wake afterwards.
func (s *audience) add(e event) {
	last := s.last.Load()
	e.notice = last.notice + 1 // notices are numbered consecutively
	n := &notice{event: e}
	last.next.Store(n)
	s.last.Store(n)
}

// wake runs the actors so that they take the new notices. With many actors, the busy ones get a head start.
func (h *Host) wake() {
	s := &h.audience
	s.mu.Lock()
	maps.DeleteFunc(s.busy, func(a *Actor, _ struct{}) bool { return a.clearBusyIfExpired() })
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

// wakeAll runs all actors that have notices left, once the head start of the busy ones is over.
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

// enter adds an actor to the audience. The actor gets only the notices that are added from now on.
func (s *audience) enter(a *Actor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.lastNotice, s.all[a] = s.last.Load(), struct{}{}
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

// clearBusyIfExpired reports whether the actor is no longer busy. In that case its next call of MarkBusy adds it to audience.busy again.
func (a *Actor) clearBusyIfExpired() bool {
	a.listed.Store(false)
	if !a.IsBusy() { // in this order, so that a MarkBusy in between is not missed
		return true
	}
	a.listed.Store(true)
	return false
}

// wake has the actor run if a notice waits for it.
func (a *Actor) wake() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.closed.Load() && a.lastNotice.next.Load() != nil {
		_ = a.start() // fails only if the host is closing
	}
}

// takeNotices puts the new notices into the mailbox. a.mu is held.
func (a *Actor) takeNotices() {
	for n := a.lastNotice.next.Load(); n != nil; n = n.next.Load() {
		a.lastNotice = n
		a.append(n.event)
	}
}
