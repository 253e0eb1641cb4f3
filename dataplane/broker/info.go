package broker

import (
	"context"
	"time"

	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/cluster/proposer"
	"warren/metadata/raftstore"
)

// ErrNotUp: the node takes no part in its cluster at present.
var ErrNotUp = proposer.ErrNotUp

// Sessions is what clients ask of the node; operators ask the same of queues. Error: ErrNotUp.
func (n *Node) Sessions() (*session.Service, error) {
	if inc := n.current.Load(); inc != nil {
		return inc.sessions, nil
	}
	return nil, ErrNotUp
}

// Leader is the leader of the metadata group, "" if this node knows none.
func (n *Node) Leader() string {
	leader, _ := n.meta.Leader()
	return leader
}

// Members are the servers of the metadata group.
func (n *Node) Members() ([]raftstore.Member, error) { return n.meta.Members() }

// Reachable says whether a node was heard just now.
func (n *Node) Reachable(node string) bool { return n.detector.Reachable(node) }

// Uptime is the time since Start.
func (n *Node) Uptime() time.Duration { return time.Since(n.began) }

// ClusterOfData is the id of the cluster that the data directory belongs to; "" if it belongs to none yet.
func (n *Node) ClusterOfData() string { return n.data.Identity().Cluster }

// CaughtUp says whether this node has had the cluster's current metadata since Start. Until then View may show an old state, or none.
func (n *Node) CaughtUp() bool { return n.caughtUp.Load() }

// Serving says whether this node serves clients at present. The server follows a pause or the end of an incarnation a moment
// later, and this answer does not wait for it.
func (n *Node) Serving() bool {
	inc := n.current.Load()
	return inc != nil && inc.ctx.Err() == nil && n.Paused() == "" && inc.clients.Serving()
}

// Ready says whether this node does what it is there for: it serves clients or, a witness, is up and not paused.
func (n *Node) Ready() bool {
	inc := n.current.Load()
	if inc == nil {
		return false
	}
	if !n.cfg.Witness {
		return n.Serving() && !inc.voteless.Load()
	}
	return inc.ctx.Err() == nil && n.Paused() == "" && !n.Maintenance.Active() && inc.clients.Started() && !inc.voteless.Load()
}

// BeganEmpty is membership.Members.BeganEmpty.
func (n *Node) BeganEmpty() bool { return n.members.BeganEmpty() }

// AbsentPeers is membership.Members.AbsentPeers.
func (n *Node) AbsentPeers(ctx context.Context) []string { return n.members.AbsentPeers(ctx) }

// Waiting says what keeps a node that starts from being up, if it knows: the text is for operators. "" otherwise.
func (n *Node) Waiting() string {
	if what := n.UpgradeStep(); what != "" {
		return what
	}
	if what := n.meta.Waiting(); what != "" {
		return what
	}
	return n.members.Waiting()
}
