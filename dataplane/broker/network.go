package broker

import (
	"context"
	"net"

	"warren/dataplane/broker/cluster/liveness"
	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/broker/host/alarms"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/broker/queues/relay"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// The kinds of frames on the links between nodes, listed here to show which numbers are taken. The numbers up to 31 belong to the queues'
// rings.
const (
	_ = liveness.FrameHeartbeat // 32
	_ = liveness.FrameReport    // 33
	_ = relay.FrameToMaster     // 34
	_ = relay.FrameToProxy      // 35
	_ = alarms.FrameAlarm       // 36
	_ = membership.FrameAddress // 37
	_ = queuehost.FrameSync     // 38
	_ = relay.FrameReply        // 39
	_ = relay.FrameHold         // 44
	_ = queuehost.FrameProbe    // 48
	_ = queuehost.FrameEcho     // 49
)

// The calls between nodes that the node answers itself. Its parts register all others.
const (
	callPropose  = "metadata.forward"
	callOperator = "operator.request" // carries a request of package admin
)

// hello returns what this node says about itself in the handshake of a link.
func (n *Node) hello() link.Hello {
	id := n.data.Identity()
	return link.Hello{
		Cluster: id.Cluster, Node: n.cfg.Node, Incarnation: id.Incarnation, Features: n.cfg.features(), Addr: n.cfg.InternodeAddress(),
	}
}

// enterCluster implements raftstore's Config.SetCluster. It records the cluster's ID, and closes any links to nodes of other clusters,
// which were made while this node belonged to none.
func (n *Node) enterCluster(id string) error {
	if err := n.data.SetCluster(id); err != nil {
		return err
	}
	for _, p := range n.links.Connected() {
		if p.Hello.Cluster != "" && p.Hello.Cluster != id {
			n.links.Reset(p.ID.Node)
		}
	}
	n.members.Refresh()
	return nil
}

// registerHandlers installs the node's handlers for calls and connections from other nodes. The links must not be started yet.
func registerHandlers(n *Node) {
	n.links.SetEncryption(map[string]link.Encryption{"always": link.EncryptAlways, "off": link.EncryptNever}[n.cfg.Internode.Encryption])
	n.links.Watch(watcher{n})
	n.links.HandleCall(callPropose, func(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
		return n.meta.HandleForward(ctx, body)
	})
	n.links.HandleCall(callAwaited, link.TypedHandler(n.awaited))
	if n.cfg.Answer != nil {
		n.links.HandleCall(callOperator, func(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
			return n.cfg.Answer(ctx, n, body)
		})
	}
	if n.cfg.Admin != nil {
		n.links.Handle(link.ProtoAdmin, func(c net.Conn) { n.cfg.Admin(n, c) })
	}
}

// AskPeer sends an operator's request to another node, whose Config.Answer answers it. It returns the errors of link.Transport.Call.
func (n *Node) AskPeer(ctx context.Context, node string, request []byte) ([]byte, error) {
	return n.links.Call(ctx, node, callOperator, request)
}

// rerouted implements link's Config.OnReroute. Only one end of the link publishes the event, so that operators see it once.
func (n *Node) rerouted(peer, via string) {
	if n.cfg.Node < peer {
		n.Events.Publish("node.link.rerouted", "node", n.cfg.Node, "peer", peer, "via", via)
	}
}

// DetourTo names the nodes through which the link to a peer is routed. It returns "" if the link is direct, or there is none.
func (n *Node) DetourTo(peer string) string {
	info, _ := n.links.Peer(peer)
	return info.Via
}

// peerUp reports whether the metadata list this incarnation of a node as up.
func (n *Node) peerUp(p link.PeerID) (up bool) {
	n.meta.View(func(s *state.State) {
		other, known := s.Node(p.Node)
		up = known && other.Status.Up() && other.Incarnation == p.Incarnation
	})
	return up
}

// watcher passes the events of the links to other nodes on to the node's parts.
type watcher struct{ n *Node }

// LinkUp implements link.Watcher.
func (w watcher) LinkUp(p link.PeerID) {
	w.n.Alarms.LinkUp(p)
	w.n.members.LinkUp(p)
	w.n.peers.LinkUp(p)
	if inc := w.n.current.Load(); inc != nil {
		inc.linkUp(protocol.NodeID{Name: p.Node, Incarnation: p.Incarnation})
	}
}

// LinkDown implements link.Watcher.
func (w watcher) LinkDown(p link.PeerID, cause link.Cause) {
	w.n.relay.LinkDown(p)
	w.n.Alarms.LinkDown(p)
	if inc := w.n.current.Load(); inc != nil {
		inc.linkDown(protocol.NodeID{Name: p.Node, Incarnation: p.Incarnation})
	}
	w.n.log.Info("peer link ended", "peer", p.Node, "incarnation", p.Incarnation, "cause", cause.String())
	w.n.peers.LinkDown(p, cause)
}

// LinkRoom implements link.Watcher.
func (w watcher) LinkRoom(p link.PeerID, f link.Flow, room int) { w.n.relay.LinkRoom(p, f, room) }

// replaceLeader returns the function for queuehost's Config.ReplaceLeader, which forces an election if a node that has stopped responding
// leads the metadata.
func (n *Node) replaceLeader() func(node string) {
	return func(node string) { n.meta.ElectNow(node) }
}

// Voters are the names of the nodes that vote in the metadata group.
func (n *Node) Voters() []string { return n.meta.Voters() }
