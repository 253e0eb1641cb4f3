package raftstore

import (
	"sync"

	"warren/metadata/state"
)

// capacity keeps the number of queues within Config.MaxQueues. The limit is the leader's configuration, which Apply cannot know, so the
// leader refuses before it proposes.
type capacity struct {
	mu       sync.Mutex
	reserved int // for commands that are under way
}

// reserveQueues makes room for the queues that a command creates, until release is called, or refuses the command.
func (s *Store) reserveQueues(cmd state.Command) (release func(), refused *state.Error) {
	declared := state.Declarations(cmd)
	if s.cfg.MaxQueues == 0 || len(declared) == 0 {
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
			if created++; st.QueueCount()+c.reserved+created > s.cfg.MaxQueues {
				refused = state.QueueLimitError(d.Name, s.cfg.MaxQueues)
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
