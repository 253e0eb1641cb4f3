package membership

import (
	"context"
	"net"
	"slices"
	"time"

	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/link"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// FrameAddress is the kind of the frame by which a node announces its inter-node address.
const FrameAddress link.FrameKind = 37

// refreshInterval is how often the list of peers for the links is updated. Membership changes are rare, and a moment's delay costs nothing.
const refreshInterval = time.Second

// Run keeps the list of peers up to date, both for the links and in the data directory, until ctx ends.
func (m *Members) Run(ctx context.Context) {
	tick := time.NewTicker(refreshInterval)
	defer tick.Stop()
	defer m.storeMembers()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.peersChanged:
			m.Connect()
		case <-tick.C:
			m.Connect()
			m.storeMembers()
		}
	}
}

// Refresh makes Run call Connect now, because the node has entered a cluster or has a new incarnation.
func (m *Members) Refresh() { wake(m.peersChanged) }

// Connect tells the links which peers to connect to, and moves on to the next address of each peer that is not linked. An empty node makes
// no links until it is in a cluster and has an incarnation number that is new there.
func (m *Members) Connect() {
	// IncarnationTaken means that the cluster knows this incarnation's number, or a higher one, from another disk.
	if m.IncarnationTaken() || m.metadata.JoinStatus().JoinState == raftstore.Empty && m.cfg.Data.Identity().Cluster == "" {
		m.cfg.Links.SetPeers(nil)
		return
	}
	m.addresses.next()
	m.cfg.Links.SetPeers(m.Peers())
}

// Peers returns all other nodes that this node should be connected to. These are the members of the Raft group and, until there is a
// cluster, the configured peers. A linked node has the address that it has announced itself. If the sources disagree about an unlinked
// node, because it has moved, its addresses are tried in turn.
func (m *Members) Peers() []link.Peer {
	known := map[string][]string{}
	note := func(node, addr string) {
		if node != m.cfg.Self && addr != "" && !slices.Contains(known[node], addr) {
			known[node] = append(known[node], addr)
		}
	}
	members, err := m.metadata.Members()
	if err == nil {
		for _, member := range members {
			note(member.Name, member.Addr)
		}
	}
	m.metadata.View(func(s *state.State) {
		for _, node := range s.Nodes() {
			if _, member := known[node.Name]; member {
				note(node.Name, node.Addresses.Internode)
			}
		}
	})
	for _, p := range m.cfg.Peers {
		if _, member := known[p.Node]; member || len(members) == 0 {
			note(p.Node, p.Address)
		}
	}
	if len(members) == 0 {
		for _, c := range m.currentCallers() {
			note(c.Node, c.Address)
		}
	}
	return m.addresses.choose(known, func(node string) bool {
		_, linked := m.cfg.Links.Peer(node)
		return linked
	})
}

// Address returns the address of a node's inter-node listener, or "" if it is unknown.
func (m *Members) Address(node string) string {
	for _, p := range m.Peers() {
		if p.Node == node {
			return p.Addr
		}
	}
	return ""
}

// AnnouncedAddress returns the address that a node has announced itself, or "" if it has not.
func (m *Members) AnnouncedAddress(node string) string { return m.addresses.announcedBy(node) }

// LinkUp announces this node's address to a peer, so that a node that has moved is found again.
func (m *Members) LinkUp(p link.PeerID) {
	_ = m.cfg.Links.SendTo(p, FrameAddress, []byte(m.cfg.Address)) // after a failure, the next link announces it again
}

// handleAddress records the address that a peer announces in a FrameAddress.
func (m *Members) handleAddress(from link.PeerID, body []byte) {
	addr := string(body)
	if _, _, err := net.SplitHostPort(addr); err != nil {
		m.cfg.Log.Warn("cannot read the address of a peer", "peer", from.Node, "error", err)
		return
	}
	m.addresses.note(from.Node, addr)
}

// storeMembers keeps the members in the data directory up to date.
func (m *Members) storeMembers() {
	members, err := m.metadata.Members()
	if err != nil || len(members) == 0 {
		return
	}
	behind := !m.caughtUp.Load()
	stored := make([]datadir.Member, len(members))
	m.metadata.View(func(s *state.State) {
		for i, member := range members {
			stored[i] = datadir.Member{Node: member.Name, Address: member.Addr, Voter: member.Voter}
			if r, ok := s.Node(member.Name); ok {
				stored[i].Incarnation = r.Incarnation
			}
		}
	})
	if behind { // until a leader is found, the metadata may know less than this node did before its start
		for i := range stored {
			stored[i].Incarnation = m.newestIncarnationOf(stored[i].Node)
		}
	}
	if slices.Equal(stored, m.storedMembers) {
		return
	}
	if err := m.cfg.Data.SetMembers(stored); err != nil {
		m.cfg.Log.Warn("could not store the list of cluster members", "error", err)
		return
	}
	if len(stored) > 1 {
		// Now that it has other members, the node no longer counts as freshly started from an empty disk.
		if err := m.cfg.Data.ClearFresh(); err != nil {
			m.cfg.Log.Warn("could not store that this node has found its cluster", "error", err)
			return
		}
	}
	m.storedMembers = stored
}
