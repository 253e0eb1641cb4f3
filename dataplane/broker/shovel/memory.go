package shovel

import (
	"maps"
	"sync"

	"warren/dataplane/broker/bridge"
	"warren/metadata/state"
)

// Memory keeps the positions of a node's shovels while the cluster lacks the feature flag to replicate them. They outlast
// an edit, and a time without a majority. Its methods may be called from any goroutine, and on nil.
type Memory struct {
	mu        sync.Mutex
	positions map[tenure]state.Position
	counting  map[tenure]bool // see countsAgain
}

// tenure is the time for which a shovel is this node's.
type tenure struct {
	key  bridge.Key
	term uint64
}

func (t tenure) over(find func(vhost, name string) *state.Parameter) bool {
	p := find(t.key.VHost, t.key.Name)
	return p == nil || p.Term != t.term
}

// countsAgain notes that a job begins to move a queue's length, and reports whether one has done so before in this
// tenure: before an edit, or before a time without a majority.
func (m *Memory) countsAgain(t tenure, find func(vhost, name string) *state.Parameter) bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.counting[t] {
		return true
	}
	if m.counting == nil {
		m.counting = map[tenure]bool{}
	}
	maps.DeleteFunc(m.counting, func(t tenure, _ bool) bool { return t.over(find) })
	m.counting[t] = true
	return false
}

func (m *Memory) recall(t tenure) (at state.Position, ok bool) {
	if m == nil {
		return at, false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	at, ok = m.positions[t]
	return at, ok
}

// keep notes a position. With each new tenure it forgets those that are over.
func (m *Memory) keep(t tenure, at state.Position, find func(vhost, name string) *state.Parameter) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.positions == nil {
		m.positions = map[tenure]state.Position{}
	}
	if _, known := m.positions[t]; !known {
		maps.DeleteFunc(m.positions, func(t tenure, _ state.Position) bool { return t.over(find) })
	}
	at.Moved = 0 // an edit starts the count again
	m.positions[t] = at
}
