package broker

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"warren/dataplane/broker/host/diskwatch"
	"warren/dataplane/link"
	"warren/metadata/detector"
	"warren/metadata/forecast"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// This file tells operators what a node knows about its cluster. The metadata record what a majority has decided. Without a majority they
// do not change, and go on listing dead nodes as up. So the answers combine the metadata with which nodes this node currently hears.

// hears reports whether a node is linked and answers. The limit, SilenceLimit, lies above the jitter of a busy machine's heartbeats, and
// below the time after which a leader declares the node down.
func (n *Node) hears(node string) (incarnation uint64, ok bool) {
	peer, linked := n.links.Peer(node)
	return peer.ID.Incarnation, linked && n.detector.SilentFor(node) < n.SilenceLimit()
}

// SilenceLimit is how long a node may be silent before it counts as unreachable.
func (n *Node) SilenceLimit() time.Duration { return n.cfg.Timing.UnreachableAfter * 2 / 3 }

// IsResponsive says whether another node answers, whatever the metadata say of it.
func (n *Node) IsResponsive(node string) bool {
	_, ok := n.hears(node)
	return ok
}

// SilentFor returns how long another node has not answered, at most the time since this node started.
func (n *Node) SilentFor(node string) time.Duration { return n.detector.SilentFor(node) }

func (n *Node) upInMetadata() (up []*state.Node) {
	n.meta.View(func(s *state.State) {
		for _, node := range s.Nodes() {
			if node.Status.Up() {
				up = append(up, node)
			}
		}
	})
	return up
}

// SilentNodes returns the nodes that the metadata count as up, although they do not answer this node or have restarted since.
func (n *Node) SilentNodes() (names []string) {
	for _, node := range n.upInMetadata() {
		if node.Name == n.cfg.Node {
			continue
		}
		if incarnation, ok := n.hears(node.Name); !ok || incarnation > node.Incarnation {
			names = append(names, node.Name)
		}
	}
	return names
}

// StoppingNodes returns the other nodes that are up and have announced their stop.
func (n *Node) StoppingNodes() (names []string) {
	for _, node := range n.upInMetadata() {
		if n.members.Leaving(node.Name, node.Incarnation) {
			names = append(names, node.Name)
		}
	}
	return names
}

// Votes counts the voters, and those of them that this node hears.
func (n *Node) Votes() forecast.Votes {
	var votes forecast.Votes
	for _, voter := range n.Voters() {
		votes.Voters++
		if voter == n.cfg.Node || n.IsResponsive(voter) {
			votes.Up++
		}
	}
	return votes
}

// UnreachableMembers lists the members that are running, although this node does not hear them.
type UnreachableMembers struct {
	Empty          []string // members that say that they have no metadata
	InOtherCluster []string // members that have formed another cluster
	// Unlinked has the remaining members, each with the error of the handshake, or nil if the member does answer a direct question.
	Unlinked map[string]error
}

// ForeignCallers returns the nodes of other clusters that count this node as their member. It returns none if this node has paused because of them.
func (n *Node) ForeignCallers() []string {
	if n.members.ClaimConflict() != "" {
		return nil
	}
	return n.members.ForeignCallers()
}

// ProbeUnreachableMembers asks the members that this node does not hear, to find out why.
func (n *Node) ProbeUnreachableMembers(ctx context.Context) (found UnreachableMembers) {
	members, err := n.Members()
	if err != nil {
		return found
	}
	found.Unlinked = map[string]error{}
	failures := make([]error, len(members))
	ctx, cancel := context.WithTimeout(ctx, n.links.Timeout(time.Second))
	defer cancel()
	answers := make([]*raftstore.JoinStatus, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		if m.Name == n.cfg.Node || n.IsResponsive(m.Name) {
			continue
		}
		asking.Go(func() {
			answer, err := n.members.QueryJoinState(ctx, m.Peer)
			failures[i] = err
			if err == nil {
				answers[i] = &answer
			}
		})
	}
	asking.Wait()
	own := n.meta.JoinStatus().Cluster
	for i, m := range members {
		switch answer := answers[i]; {
		case link.IsHandshakeMismatch(failures[i]):
			found.Unlinked[m.Name] = failures[i]
		case answer == nil:
		case answer.JoinState == raftstore.Empty || answer.JoinState == raftstore.MetadataMissing:
			found.Empty = append(found.Empty, m.Name)
		case own != "" && answer.Cluster != "" && answer.Cluster != own:
			found.InOtherCluster = append(found.InOtherCluster, m.Name)
		default:
			found.Unlinked[m.Name] = nil
		}
	}
	return found
}

// TryLinks opens and closes a connection to each member that this node hears, and returns the errors by node. A link
// outlives the cookie, the certificates and the firewall's rules with which it was made, but elections and restarts
// need new connections.
func (n *Node) TryLinks(ctx context.Context) (map[string]error, error) {
	members, err := n.Members()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, n.DialLimit())
	defer cancel()
	failures := make([]error, len(members))
	var dialling sync.WaitGroup
	for i, m := range members {
		if m.Name == n.cfg.Node || !n.IsResponsive(m.Name) {
			continue
		}
		if via := n.DetourTo(m.Name); via != "" {
			failures[i] = fmt.Errorf("the link takes a detour through %s", via)
			continue
		}
		dialling.Go(func() {
			// The address that a member has announced wins over that in the Raft group, as it does in an election.
			conn, err := n.links.DialNode(ctx, m.Name, cmp.Or(n.members.Address(m.Name), m.Addr), link.ProtoMembers)
			if err == nil {
				_ = conn.Close() // the handshake was the test
			}
			failures[i] = err
		})
	}
	dialling.Wait()
	faults := map[string]error{}
	for i, m := range members {
		// A node that has gone meanwhile is reported by SilentNodes instead.
		if err := failures[i]; err != nil && n.IsResponsive(m.Name) {
			faults[m.Name] = err
		}
	}
	return faults, nil
}

// RoundTrip is the measured round trip to a node.
func (n *Node) RoundTrip(node string) time.Duration { return n.links.RoundTrip(node) }

// Timeout returns the timeout for work that asks other nodes several times. It adds a few of the longest round trips to work.
func (n *Node) Timeout(work time.Duration) time.Duration { return n.links.Timeout(work) }

// DialLimit is how long TryLinks waits for a connection.
func (n *Node) DialLimit() time.Duration {
	return n.links.Timeout(max(n.SilenceLimit(), 2*time.Second))
}

// DiskProblem returns why this node's disk keeps it from working, or "" if the disk is fine.
func (n *Node) DiskProblem() string {
	if n.meta.Stalled() > diskwatch.Timeout {
		return cmp.Or(n.storage.Failure(), detector.DiskStalls)
	}
	return n.storage.Failure()
}

// WriteError returns the error of the last test write to this node's disk, or nil if that succeeded.
func (n *Node) WriteError() error { return n.storage.WriteError() }

// ProbeDisk is WriteError after a new test write.
func (n *Node) ProbeDisk(ctx context.Context) error { return n.storage.Probe(ctx) }

// Stale reports whether this node is out of touch with a majority, so that its metadata may be out of date. age says for how long, and is
// negative if the metadata are from before the node's start.
func (n *Node) Stale() (age time.Duration, stale bool) {
	since, ever := n.meta.SinceLeader()
	switch {
	case !n.CaughtUp():
		return -1, true
	case n.PauseReason() == "" && n.Votes().Majority():
		return 0, false
	case !ever:
		return n.Uptime(), true
	}
	return since, true
}

// logCostOfStop logs what the node's stop will cost the cluster. A stop is never refused.
func (inc *incarnation) logCostOfStop() {
	outlook := inc.node.Masters.ForecastInput()
	if len(outlook.Nodes) < 2 {
		return
	}
	if costs := forecast.Simulate(outlook, forecast.Stop(inc.self.Name)).Costs(); len(costs) > 0 {
		inc.log.Warn("this stop has a cost until the node is back", "forecast", strings.Join(costs, "; "))
	}
}

// peerProgress reports how far other nodes have applied the metadata, from their heartbeats and from the answers of the metadata's leader.
type peerProgress struct {
	*detector.Detector
	meta *raftstore.Store
}

// PeerApplied implements proposer.Nodes.
func (p peerProgress) PeerApplied(node string) uint64 {
	return max(p.Detector.PeerApplied(node), p.meta.AppliedBy(node))
}
