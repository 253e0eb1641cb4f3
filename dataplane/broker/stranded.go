package broker

import (
	"fmt"
	"time"

	"warren/dataplane/queue/protocol"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// strandedAfter is how much longer than a failover clients may be kept waiting while their node searches for a detour, a route to a peer
// through another node.
const strandedAfter = 12 * time.Second

// closeStrandedClients closes the clients' connections that use queues on a node which is up, but which this node cannot reach by any route.
// Another node may be able to serve those clients (docs/design/network.md). It runs until the node's incarnation ends.
func (inc *incarnation) closeStrandedClients() {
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
				inc.closeConnectionsUsing(peer)
			}
		}
		since = still
	}
}

// peersWithoutRoute returns the nodes that are up, but that this node reaches neither directly nor by a detour.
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

func (inc *incarnation) closeConnectionsUsing(master protocol.NodeID) {
	reason := fmt.Sprintf("this node cannot reach %s, the master of a queue that the connection uses; connect to another node", master.Name)
	if closed := inc.clients.CloseNumbered(inc.proxies.ConnectionsUsing(master), reason); closed > 0 {
		inc.log.Warn("no route reaches a node; the connections that use its queues are closed", "peer", master.Name, "connections", closed)
	}
}
