package origin

import "warren/dataplane/queue/protocol"

// Largest says that a node of an older version takes no larger messages. Larger publishes are nacked while it is
// master.
func (a *Attachment) Largest(node protocol.NodeID, bytes int64) {
	if a.largest == nil {
		a.largest = map[protocol.NodeID]int64{}
	}
	a.largest[node] = bytes
}
