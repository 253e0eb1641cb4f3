package raftstore

import (
	"sync"

	"warren/metadata/state"
)

// capacity keeps the number of queues within a limit. The limit is the leader's configuration, which Apply cannot know, so the
// leader refuses before it proposes.
type capacity struct {
	mu       sync.Mutex
	limit    int // 0: none
	reserved int // for commands that are under way
}

// LimitQueues sets how many queues the cluster may have while this node leads; 0, the default: any number.
func (s *Store) LimitQueues(most int) {
	s.capacity.mu.Lock()
	defer s.capacity.mu.Unlock()
	s.capacity.limit = most
}

// reserveQueues makes room for the queues that a command creates, until release is called, or refuses the command.
func (s *Store) reserveQueues(cmd state.Command) (release func(), refused *state.Error) {
	declared := state.Declarations(cmd)
	if len(declared) == 0 {
		return func() {}, nil
	}
	c, created := &s.capacity, 0
	c.mu.Lock()
	defer c.mu.Unlock()
	s.View(func(st *state.State) { created, refused = RoomForQueues(st, declared, c.reserved, c.limit) })
	if refused != nil {
		return nil, refused
	}
	c.reserved += created
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.reserved -= created
	}, nil
}

// RoomForQueues counts the queues that declarations create, or refuses them. reserved are those that are being created beside
// them. A limit of 0 allows any number.
func RoomForQueues(s *state.State, declared []*state.DeclareQueue, reserved, limit int) (created int, refused *state.Error) {
	for _, d := range declared {
		if _, exists := s.Queue(d.Vhost, d.Name); exists {
			continue
		}
		created++
		if limit > 0 && s.QueueCount()+reserved+created > limit {
			return created, state.QueueLimitError(d.Name, limit)
		}
	}
	return created, nil
}
