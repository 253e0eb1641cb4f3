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

// The metadata say what a majority has decided. Without one they stand still, and go on naming dead nodes as up. So
// what a node tells operators is the metadata together with whom it hears.

// hears says whether a node is linked and answers. The limit lies above the jitter of a busy machine's heartbeats, and
// below the time after which a leader declares the node down.
func (n *Node) hears(node string) (incarnation uint64, ok bool) {
	peer, linked := n.links.Peer(node)
	return peer.ID.Incarnation, linked && n.detector.Quiet(node) < n.HearingLimit()
}

// HearingLimit is how long a node may be silent before it counts as unreachable.
func (n *Node) HearingLimit() time.Duration { return n.cfg.Timing.UnreachableAfter * 2 / 3 }

// Hears says whether another node answers, whatever the metadata say of it.
func (n *Node) Hears(node string) bool {
	_, ok := n.hears(node)
	return ok
}

// Quiet is for how long another node has not answered, at most since this node started.
func (n *Node) Quiet(node string) time.Duration { return n.detector.Quiet(node) }

func (n *Node) upByRecord() (up []*state.Node) {
	n.meta.View(func(s *state.State) {
		for _, node := range s.Nodes() {
			if node.Status.Up() {
				up = append(up, node)
			}
		}
	})
	return up
}

// Silent are the nodes that the metadata count as up, although that incarnation does not answer this node.
func (n *Node) Silent() (names []string) {
	for _, node := range n.upByRecord() {
		if node.Name == n.cfg.Node {
			continue
		}
		if incarnation, ok := n.hears(node.Name); !ok || incarnation > node.Incarnation {
			names = append(names, node.Name)
		}
	}
	return names
}

// Stopping are the other nodes that are up and have announced their stop.
func (n *Node) Stopping() (names []string) {
	for _, node := range n.upByRecord() {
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
		if voter == n.cfg.Node || n.Hears(voter) {
			votes.Up++
		}
	}
	return votes
}

// Unheard are the members that a node does not hear although they run.
type Unheard struct {
	Empty []string // they say that they have no metadata
	Apart []string // they have formed another cluster
	// Unlinked are the others, each with the failure of the handshake; nil if it answers a question.
	Unlinked map[string]error
}

// Rivals are the nodes of other clusters that count this node as a member of theirs. A node that has paused for them has none.
func (n *Node) Rivals() []string {
	if n.members.Claimed() != "" {
		return nil
	}
	return n.members.Rivals()
}

// UnheardMembers asks the members that this node does not hear.
func (n *Node) UnheardMembers(ctx context.Context) (found Unheard) {
	members, err := n.Members()
	if err != nil {
		return found
	}
	found.Unlinked = map[string]error{}
	failures := make([]error, len(members))
	ctx, cancel := context.WithTimeout(ctx, n.links.Timeout(time.Second))
	defer cancel()
	answers := make([]*raftstore.Answer, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		if m.Name == n.cfg.Node || n.Hears(m.Name) {
			continue
		}
		asking.Go(func() {
			answer, err := n.members.Standing(ctx, m.Peer)
			failures[i] = err
			if err == nil {
				answers[i] = &answer
			}
		})
	}
	asking.Wait()
	own := n.meta.Answer().Cluster
	for i, m := range members {
		switch answer := answers[i]; {
		case link.Disagrees(failures[i]):
			found.Unlinked[m.Name] = failures[i]
		case answer == nil:
		case answer.Standing == raftstore.Empty || answer.Standing == raftstore.Orphaned:
			found.Empty = append(found.Empty, m.Name)
		case own != "" && answer.Cluster != "" && answer.Cluster != own:
			found.Apart = append(found.Apart, m.Name)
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
		if m.Name == n.cfg.Node || !n.Hears(m.Name) {
			continue
		}
		if via := n.DetourTo(m.Name); via != "" {
			failures[i] = fmt.Errorf("the link takes a detour through %s", via)
			continue
		}
		dialling.Go(func() {
			// The address that a member has told wins over that of the Raft group, also in an election.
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
		// A node that has gone meanwhile is Silent.
		if err := failures[i]; err != nil && n.Hears(m.Name) {
			faults[m.Name] = err
		}
	}
	return faults, nil
}

// RoundTrip is the measured round trip to a node.
func (n *Node) RoundTrip(node string) time.Duration { return n.links.RoundTrip(node) }

// Timeout adds a few of the longest round trips to the timeout of work that asks other nodes several times.
func (n *Node) Timeout(work time.Duration) time.Duration { return n.links.Timeout(work) }

// DialLimit is how long TryLinks waits for a connection.
func (n *Node) DialLimit() time.Duration {
	return n.links.Timeout(max(n.HearingLimit(), 2*time.Second))
}

// DiskTrouble says why this node's disk keeps it from doing its part; "" if it does not.
func (n *Node) DiskTrouble() string {
	if n.meta.Stalled() > diskwatch.Timeout {
		return cmp.Or(n.storage.Failure(), detector.DiskStalls)
	}
	return n.storage.Failure()
}

// Unwritable is why this node's disk took no write when it was last tried; nil if it did.
func (n *Node) Unwritable() error { return n.storage.Unwritable() }

// ProveDisk is Unwritable after a new test write.
func (n *Node) ProveDisk(ctx context.Context) error { return n.storage.Prove(ctx) }

// Stale says whether this node is out of touch with a majority, so that its metadata may be out of date. age is for how
// long; it is negative if they are from before the node's start.
func (n *Node) Stale() (age time.Duration, stale bool) {
	since, ever := n.meta.SinceLeader()
	switch {
	case !n.CaughtUp():
		return -1, true
	case n.Paused() == "" && n.Votes().Majority():
		return 0, false
	case !ever:
		return n.Uptime(), true
	}
	return since, true
}

// logCostOfStop says what the stop that begins will cost. A stop is never refused.
func (inc *incarnation) logCostOfStop() {
	outlook := inc.node.Masters.Outlook()
	if len(outlook.Nodes) < 2 {
		return
	}
	if costs := forecast.Of(outlook, forecast.Stop(inc.self.Name)).Costs(); len(costs) > 0 {
		inc.log.Warn("this stop has a cost until the node is back", "forecast", strings.Join(costs, "; "))
	}
}

// peerProgress is what heartbeats and the answers of the metadata's leader say of other nodes.
type peerProgress struct {
	*detector.Detector
	meta *raftstore.Store
}

// PeerApplied implements proposer.Nodes.
func (p peerProgress) PeerApplied(node string) uint64 {
	return max(p.Detector.PeerApplied(node), p.meta.AppliedBy(node))
}
