package broker

import (
	"iter"
	"maps"
	"sync"
	"time"

	"warren/dataplane/broker/declare"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// keptQueues are the queues that do not expire because a restore or an adoption's move is unfinished, or has ended too recently: their
// consumers get the whole of x-expires to connect. Memory is enough for that, since a new master starts the clock anew.
type keptQueues struct {
	mu sync.Mutex
	// open are the restores as they were last seen, by the names of their records.
	open map[string]parameter.Restore
	// moving are the virtual hosts whose messages may be in two clusters.
	moving map[string]bool
	// released is when a restore or a move let go of a queue, by the queue's ID.
	released map[uint64]time.Time
}

// follow notes which restores and moves have begun and ended.
func (k *keptQueues) follow(s *state.State) {
	open := map[string]parameter.Restore{}
	for _, g := range s.Globals() {
		if r, ok := parameter.ParseRestore(g.Name, g.Value); ok {
			open[g.Name] = r
		}
	}
	moving := movingVHosts(s)
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, r := range k.open {
		if _, still := open[name]; !still {
			k.release(s, maps.Keys(r.Keeps), r.KeepsQueue)
		}
	}
	if !maps.Equal(moving, k.moving) {
		k.release(s, maps.Keys(k.moving), func(vhost, _ string) bool { return !moving[vhost] })
	}
	k.open, k.moving = open, moving
}

func movingVHosts(s *state.State) map[string]bool {
	moving := map[string]bool{}
	for _, v := range s.Vhosts() {
		if p := s.Adoption(v.Name); p != nil {
			if a, err := parameter.ParseAdoption(p.Value); err != nil || a.Split() {
				moving[v.Name] = true
			}
		}
	}
	return moving
}

func (k *keptQueues) release(s *state.State, vhosts iter.Seq[string], wasKept func(vhost, queue string) bool) {
	if k.released == nil {
		k.released = map[uint64]time.Time{}
	}
	maps.DeleteFunc(k.released, func(id uint64, _ time.Time) bool {
		_, exists := s.QueueByID(id)
		return !exists
	})
	for vhost := range vhosts {
		for _, q := range s.VhostQueues(vhost) {
			if wasKept(vhost, q.Name) {
				k.released[q.ID] = time.Now()
			}
		}
	}
}

// has reports whether a queue must stay although nobody uses it.
func (k *keptQueues) has(q *state.Queue) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.moving[q.Vhost] {
		return true
	}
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
