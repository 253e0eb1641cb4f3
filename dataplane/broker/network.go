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

// Kinds of frames on the links between nodes. The rings have those up to 31.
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

// Calls between nodes that the parts do not answer themselves.
const (
	callPropose  = "metadata.forward"
	callOperator = "operator.request" // one of package admin, in a call of its own
)

func (n *Node) hello() link.Hello {
	id := n.data.Identity()
	return link.Hello{
		Cluster: id.Cluster, Node: n.cfg.Node, Incarnation: id.Incarnation, Features: n.cfg.features(), Addr: n.cfg.InternodeAddress(),
	}
}

// enterCluster is raftstore's Config.SetCluster. Links to nodes of other clusters, which were made while this one was in none, end.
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

// register says what this node does with what arrives; the links are not started yet.
func register(n *Node) {
	n.links.SetEncryption(map[string]link.Encryption{"always": link.EncryptAlways, "off": link.EncryptNever}[n.cfg.Internode.Encryption])
	n.links.Watch(watcher{n})
	n.links.HandleCall(callPropose, func(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
		return n.meta.HandleForward(ctx, body)
	})
	n.links.HandleCall(callAwaited, link.Answer(n.awaited))
	if n.cfg.Answer != nil {
		n.links.HandleCall(callOperator, func(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
			return n.cfg.Answer(ctx, n, body)
		})
	}
	if n.cfg.Admin != nil {
		n.links.Handle(link.ProtoAdmin, func(c net.Conn) { n.cfg.Admin(n, c) })
	}
}

// AskPeer sends an operator's request to another node, whose Config.Answer answers it. Errors: those of link.Transport.Call.
func (n *Node) AskPeer(ctx context.Context, node string, request []byte) ([]byte, error) {
	return n.links.Call(ctx, node, callOperator, request)
}

// rerouted is link's Config.Rerouted. One end of a link tells operators.
func (n *Node) rerouted(peer, via string) {
	if n.cfg.Node < peer {
		n.Events.Publish("node.link.rerouted", "node", n.cfg.Node, "peer", peer, "via", via)
	}
}

// DetourTo names the nodes that carry the link to another; "": it is direct, or there is none.
func (n *Node) DetourTo(peer string) string {
	info, _ := n.links.Peer(peer)
	return info.Via
}

// peerUp says whether the metadata count on an incarnation.
func (n *Node) peerUp(p link.PeerID) (up bool) {
	n.meta.View(func(s *state.State) {
		other, known := s.Node(p.Node)
		up = known && other.Status.Up() && other.Incarnation == p.Incarnation
	})
	return up
}

// watcher is told of the peer links.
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

// replaceLeader is queuehost's Config.ReplaceLeader.
func (n *Node) replaceLeader() func(node string) {
	return func(node string) { n.meta.ElectNow(node) }
}

// Voters are the names of the nodes that vote in the metadata group.
func (n *Node) Voters() []string { return n.meta.Voters() }
