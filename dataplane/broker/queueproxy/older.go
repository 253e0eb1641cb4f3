package queueproxy

import (
	"maps"
	"slices"

	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
)

// Largest tells all proxies, present and future, that a node of an older version takes no messages larger than bytes.
// It is called before LinkUp for that node.
func (t *Table) Largest(node protocol.NodeID, bytes int64) {
	t.mu.Lock()
	t.largest[node] = bytes
	all := slices.Collect(maps.Values(t.proxies))
	t.mu.Unlock()
	for _, p := range all {
		p.do(func(core *origin.Attachment) { core.Largest(node, bytes) })
	}
}
