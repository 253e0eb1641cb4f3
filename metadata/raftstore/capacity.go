package raftstore

import (
	"slices"
	"sync"

	"warren/metadata/state"
)

// QueueCounts holds a number for ordinary queues and one for the queues of MQTT sessions, which have a limit of their own.
type QueueCounts struct{ Ordinary, Sessions int }

// capacity enforces the cluster's limits on the number of queues. The limits come from the leader's configuration, which Apply cannot know,
// so the leader refuses a declaration before it proposes it.
type capacity struct {
	mu    sync.Mutex
	limit QueueCounts // 0 means no limit
	// pending counts, for each queue, the declarations that are in flight.
	pending map[queueName]int
}

type queueName struct{ vhost, name string }

// LimitQueues sets how many queues the cluster may have while this node leads; 0, the default: any number.
func (s *Store) LimitQueues(most int) {
	s.capacity.mu.Lock()
	defer s.capacity.mu.Unlock()
	s.capacity.limit.Ordinary = most
}

// LimitSessions is LimitQueues for the queues of MQTT sessions.
func (s *Store) LimitSessions(most int) {
	s.capacity.mu.Lock()
	defer s.capacity.mu.Unlock()
	s.capacity.limit.Sessions = most
}

// reserveQueues counts the queues that a command declares against the limits until release is called, or refuses the command if they do not
// fit.
func (s *Store) reserveQueues(cmd state.Command) (release func(), refused *state.Error) {
	var declared []*state.DeclareQueue
	s.View(func(st *state.State) { declared = st.Declarations(cmd) })
	if len(declared) == 0 {
		return func() {}, nil
	}
	c := &s.capacity
	c.mu.Lock()
	defer c.mu.Unlock()
	s.View(func(st *state.State) { refused = c.check(st, declared) })
	if refused != nil {
		return nil, refused
	}
	c.addPending(declared, +1)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.addPending(declared, -1)
	}, nil
}

// check refuses declarations that would exceed a limit together with the pending ones. A queue counts once, even if several commands
// declare it, or if it exists already while its command is still pending. mu is held.
func (c *capacity) check(st *state.State, declared []*state.DeclareQueue) *state.Error {
	atMost := QueueCounts{Ordinary: len(c.pending), Sessions: len(c.pending)}
	if _, refused := RoomForQueues(st, declared, atMost, c.limit); refused == nil {
		return nil // far from the limits, the pending queues need not be looked up
	}
	var reserved QueueCounts
	for q := range c.pending {
		switch _, exists := st.Queue(q.vhost, q.name); {
		case exists:
		case state.IsSessionQueue(q.name):
			reserved.Sessions++
		default:
			reserved.Ordinary++
		}
	}
	isPending := func(d *state.DeclareQueue) bool { return c.pending[queueName{d.Vhost, d.Name}] > 0 }
	_, refused := RoomForQueues(st, slices.DeleteFunc(slices.Clone(declared), isPending), reserved, c.limit)
	return refused
}

// addPending adds delta to the number of pending declarations of each queue. mu is held.
func (c *capacity) addPending(declared []*state.DeclareQueue, delta int) {
	if c.pending == nil {
		c.pending = map[queueName]int{}
	}
	for _, d := range declared {
		q := queueName{d.Vhost, d.Name}
		if c.pending[q] += delta; c.pending[q] == 0 {
			delete(c.pending, q)
		}
	}
}

// RoomForQueues counts the new queues among declared, or refuses the first that would exceed limit. reserved counts the queues that other commands
// are creating at the same time. A limit of 0 allows any number.
func RoomForQueues(s *state.State, declared []*state.DeclareQueue, reserved, limit QueueCounts) (created QueueCounts, refused *state.Error) {
	sessions := s.SessionQueueCount() + reserved.Sessions
	ordinary := s.QueueCount() - s.SessionQueueCount() + reserved.Ordinary
	for _, d := range declared {
		if _, exists := s.Queue(d.Vhost, d.Name); exists {
			continue
		}
		if state.IsSessionQueue(d.Name) {
			created.Sessions++
			if limit.Sessions > 0 && sessions+created.Sessions > limit.Sessions {
				return created, state.SessionLimitError(d.Name, limit.Sessions)
			}
			continue
		}
		created.Ordinary++
		if limit.Ordinary > 0 && ordinary+created.Ordinary > limit.Ordinary {
			return created, state.QueueLimitError(d.Name, limit.Ordinary)
		}
	}
	return created, nil
}
