package membership

import (
	"maps"
	"slices"
	"time"

	"warren/dataplane/link"
)

// This file remembers the nodes of other clusters that count this node as their member, so that operators can be told of the conflict.

// rivalMemory is how long a rival is remembered after its last call. A rival is a node of another cluster that tries to link to this node
// (calls it) as if it were a member there. A member calls the others at least once a second.
const rivalMemory = 5 * time.Second

// noteRival records a caller that belongs to another cluster.
func (m *Members) noteRival(h link.Hello) {
	if own := m.cfg.Data.Identity().Cluster; own == "" || h.Cluster == "" || h.Cluster == own {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.forgetSilentRivals()
	if _, known := m.foreignCallers[h.Node]; known || len(m.foreignCallers) < maxCallers {
		m.foreignCallers[h.Node] = time.Now()
	}
}

// forgetSilentRivals drops the rivals that have not called for rivalMemory. The caller holds mu.
func (m *Members) forgetSilentRivals() {
	maps.DeleteFunc(m.foreignCallers, func(_ string, called time.Time) bool { return time.Since(called) > rivalMemory })
}

// ForeignCallers returns the sorted names of the nodes of other clusters that keep calling this node as their member.
func (m *Members) ForeignCallers() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.forgetSilentRivals()
	return slices.Sorted(maps.Keys(m.foreignCallers))
}
