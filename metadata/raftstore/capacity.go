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
	s.View(func(st *state.State) {
		for _, d := range declared {
			if _, exists := st.Queue(d.Vhost, d.Name); exists {
				continue
			}
			if created++; c.limit > 0 && st.QueueCount()+c.reserved+created > c.limit {
				refused = state.QueueLimitError(d.Name, c.limit)
				return
			}
		}
	})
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
