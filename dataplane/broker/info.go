package broker

import (
	"context"
	"time"

	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/cluster/proposer"
	"warren/metadata/raftstore"
)

// ErrNotUp means that the node takes no part in its cluster at present.
var ErrNotUp = proposer.ErrNotUp

// Sessions returns the service that carries out clients' requests, which operators' commands on queues use too. It returns ErrNotUp while
// the node takes no part in its cluster.
func (n *Node) Sessions() (*session.Service, error) {
	if inc := n.current.Load(); inc != nil {
		return inc.sessions, nil
	}
	return nil, ErrNotUp
}

// Leader returns the leader of the metadata group, or "" if this node knows none.
func (n *Node) Leader() string {
	leader, _ := n.meta.Leader()
	return leader
}

// Members are the servers of the metadata group.
func (n *Node) Members() ([]raftstore.Member, error) { return n.meta.Members() }

// Reachable reports whether this node has heard from a node just now.
func (n *Node) Reachable(node string) bool { return n.detector.Reachable(node) }

// Uptime is the time since Start.
func (n *Node) Uptime() time.Duration { return time.Since(n.began) }

// ClusterOfData returns the ID of the cluster that the data directory belongs to, or "" if it belongs to none yet.
func (n *Node) ClusterOfData() string { return n.data.Identity().Cluster }

// CaughtUp says whether this node has had the cluster's current metadata since Start. Until then View may show an old state, or none.
func (n *Node) CaughtUp() bool { return n.caughtUp.Load() }

// Serving reports whether this node serves clients at present. It turns false as soon as the node pauses or its incarnation ends, although
// the server closes its clients a moment later.
func (n *Node) Serving() bool {
	inc := n.current.Load()
	return inc != nil && inc.ctx.Err() == nil && n.PauseReason() == "" && inc.clients.Serving()
}

// Ready reports whether this node fulfils its role. An ordinary node must serve clients, and a witness must be up and not paused. Both must
// also have their vote in Raft.
func (n *Node) Ready() bool {
	inc := n.current.Load()
	if inc == nil {
		return false
	}
	if !n.cfg.Witness {
		return n.Serving() && !inc.voteless.Load()
	}
	return inc.ctx.Err() == nil && n.PauseReason() == "" && !n.Maintenance.Active() && inc.clients.Started() && !inc.voteless.Load()
}

// StartedEmpty reports whether the node was started with a list of peers and without the data of a cluster.
func (n *Node) StartedEmpty() bool { return n.members.StartedEmpty() }

// AbsentPeers returns the configured peers that have yet to be started before this empty node can form a cluster; see
// membership.Members.AbsentPeers.
func (n *Node) AbsentPeers(ctx context.Context) []string { return n.members.AbsentPeers(ctx) }

// WaitReason returns a text for operators that says what keeps a starting node from being up, or "" if no reason is known.
func (n *Node) WaitReason() string {
	if what := n.UpgradeStep(); what != "" {
		return what
	}
	if what := n.meta.WaitReason(); what != "" {
		return what
	}
	return n.members.WaitReason()
}
