package shovel

import (
	"maps"
	"sync"

	"warren/dataplane/broker/bridge"
	"warren/metadata/state"
)

// StartedShovels remembers which of a node's shovels with src-delete-after = queue-length have already begun to move messages. When such a
// shovel starts again, its queue's length may not yet include the messages that the earlier run held, so the new count may be too low. This
// knowledge survives an edit of the shovel, and a period without a majority. Its methods may be called from any goroutine, and on nil.
type StartedShovels struct {
	mu       sync.Mutex
	counting map[assignment]bool // see hasCountedBefore
}

// assignment identifies the period for which a shovel is assigned to this node.
type assignment struct {
	key  bridge.Key
	term uint64
}

func (t assignment) hasEnded(find func(vhost, name string) *state.Parameter) bool {
	p := find(t.key.VHost, t.key.Name)
	return p == nil || p.Term != t.term
}

// hasCountedBefore records that a shovel begins to move as many messages as its queue holds. It reports whether the shovel has done so
// before in this assignment, that is, before an edit or a period without a majority.
func (m *StartedShovels) hasCountedBefore(t assignment, find func(vhost, name string) *state.Parameter) bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.counting[t] {
		return true
	}
	if m.counting == nil {
		m.counting = map[assignment]bool{}
	}
	maps.DeleteFunc(m.counting, func(t assignment, _ bool) bool { return t.hasEnded(find) })
	m.counting[t] = true
	return false
}
