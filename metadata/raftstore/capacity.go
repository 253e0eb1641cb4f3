package raftstore

import (
	"sync"

	"warren/metadata/state"
)

// QueueCounts are numbers of queues. Those of MQTT sessions have a limit of their own.
type QueueCounts struct{ Ordinary, Sessions int }

// capacity keeps the number of queues within a limit. The limit is the leader's configuration, which Apply cannot know, so the
// leader refuses before it proposes.
type capacity struct {
	mu       sync.Mutex
	limit    QueueCounts // 0: none
	reserved QueueCounts // for commands that are under way
}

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

// reserveQueues makes room for the queues that a command creates, until release is called, or refuses the command.
func (s *Store) reserveQueues(cmd state.Command) (release func(), refused *state.Error) {
	declared := state.Declarations(cmd)
	if len(declared) == 0 {
		return func() {}, nil
	}
	c, created := &s.capacity, QueueCounts{}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.View(func(st *state.State) { created, refused = RoomForQueues(st, declared, c.reserved, c.limit) })
	if refused != nil {
		return nil, refused
	}
	c.reserved.Ordinary += created.Ordinary
	c.reserved.Sessions += created.Sessions
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.reserved.Ordinary -= created.Ordinary
		c.reserved.Sessions -= created.Sessions
	}, nil
}

// RoomForQueues counts the queues that declarations create, or refuses them. reserved are those that are being created beside
// them. A limit of 0 allows any number.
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
