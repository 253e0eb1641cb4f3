package broker

import (
	"maps"
	"sync"
	"time"

	"warren/dataplane/broker/declare"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// keptQueues are the queues that do not expire because a restore is unfinished, or has ended too recently: their
// consumers get the whole of x-expires to connect. Memory is enough for that, since a new master starts the clock anew.
type keptQueues struct {
	mu sync.Mutex
	// open are the restores as they were last seen, by the names of their records.
	open map[string]parameter.Restore
	// released is when a restore let go of a queue, by the queue's ID.
	released map[uint64]time.Time
}

// follow notes which restores have begun and ended.
func (k *keptQueues) follow(s *state.State) {
	open := map[string]parameter.Restore{}
	for _, g := range s.Globals() {
		if r, ok := parameter.ParseRestore(g.Name, g.Value); ok {
			open[g.Name] = r
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, r := range k.open {
		if _, still := open[name]; !still {
			k.release(s, r)
		}
	}
	k.open = open
}

func (k *keptQueues) release(s *state.State, r parameter.Restore) {
	if k.released == nil {
		k.released = map[uint64]time.Time{}
	}
	maps.DeleteFunc(k.released, func(id uint64, _ time.Time) bool {
		_, exists := s.QueueByID(id)
		return !exists
	})
	for vhost := range r.Keeps {
		for _, q := range s.VhostQueues(vhost) {
			if r.KeepsQueue(vhost, q.Name) {
				k.released[q.ID] = time.Now()
			}
		}
	}
}

// has reports whether a queue must stay although nobody uses it.
func (k *keptQueues) has(q *state.Queue) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.open {
		if r.KeepsQueue(q.Vhost, q.Name) {
			return true
		}
	}
	since, wasKept := k.released[q.ID]
	if !wasKept {
		return false
	}
	args, _ := declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
	return time.Since(since).Milliseconds() < declare.SettingsOf(q, args).Expires.Value
}
