package broker

import (
	"fmt"
	"time"

	"warren/dataplane/queue/protocol"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// strandedAfter is how much longer than a failover the search for a detour may keep clients waiting.
const strandedAfter = 12 * time.Second

// closeStranded closes the connections that use the queues of a node which stays up, and which no route reaches.
// Another node may be able to serve them (docs/design/network.md).
func (inc *incarnation) closeStranded() {
	limit := inc.node.cfg.Timing.UnreachableAfter + strandedAfter
	var since map[protocol.NodeID]time.Time
	for retry.Sleep(inc.ctx, time.Second) {
		still := map[protocol.NodeID]time.Time{}
		for _, peer := range inc.peersWithoutRoute() {
			began, known := since[peer]
			if !known {
				began = time.Now()
			}
			still[peer] = began
			if time.Since(began) >= limit {
				inc.closeUsersOf(peer)
			}
		}
		since = still
	}
}

func (inc *incarnation) peersWithoutRoute() (peers []protocol.NodeID) {
	var nodes []*state.Node
	inc.node.meta.View(func(s *state.State) { nodes = s.Nodes() })
	for _, n := range nodes {
		if n.Status.Up() && inc.node.links.LacksRoute(n.Name) {
			peers = append(peers, protocol.NodeID{Name: n.Name, Incarnation: n.Incarnation})
		}
	}
	return peers
}

func (inc *incarnation) closeUsersOf(master protocol.NodeID) {
	reason := fmt.Sprintf("this node cannot reach %s, the master of a queue that the connection uses; connect to another node", master.Name)
	if closed := inc.clients.CloseNumbered(inc.proxies.ConnectionsUsing(master), reason); closed > 0 {
		inc.log.Warn("no route reaches a node; the connections that use its queues are closed", "peer", master.Name, "connections", closed)
	}
}
