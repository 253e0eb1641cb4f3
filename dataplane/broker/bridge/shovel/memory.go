package shovel

import (
	"maps"
	"sync"

	"warren/dataplane/broker/bridge"
	"warren/metadata/state"
)

// Memory remembers which of a node's shovels have begun to move a queue's length. That outlasts
// an edit, and a time without a majority. Its methods may be called from any goroutine, and on nil.
type Memory struct {
	mu       sync.Mutex
	counting map[tenure]bool // see countsAgain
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
