package membership

import (
	"maps"
	"slices"
	"time"

	"warren/dataplane/link"
)

// rivalMemory is for how long a call counts. A member calls the others at least once a second.
const rivalMemory = 5 * time.Second

// noteRival remembers a caller that has this node as a member of another cluster.
func (m *Members) noteRival(h link.Hello) {
	if own := m.cfg.Data.Identity().Cluster; own == "" || h.Cluster == "" || h.Cluster == own {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.forgetSilentRivals()
	if _, known := m.rivals[h.Node]; known || len(m.rivals) < maxCallers {
		m.rivals[h.Node] = time.Now()
	}
}

// forgetSilentRivals is called with mu held.
func (m *Members) forgetSilentRivals() {
	maps.DeleteFunc(m.rivals, func(_ string, called time.Time) bool { return time.Since(called) > rivalMemory })
}

// Rivals are the nodes of other clusters that keep calling this one as a member of theirs, by name.
func (m *Members) Rivals() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.forgetSilentRivals()
	return slices.Sorted(maps.Keys(m.rivals))
}
