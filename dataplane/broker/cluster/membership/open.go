package membership

import (
	"context"
	"fmt"
	"net"
	"time"

	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/link"
	"warren/metadata/raftstore"
)

// New makes the Members of a node, and registers its handlers with the links, which must not have been started yet. It can answer other
// nodes' questions only after Open.
func New(cfg Config) *Members {
	m := &Members{
		cfg: cfg, excludedNodes: cfg.Data.Identity().Shunned, addresses: addressBook{told: map[string]string{cfg.Self: cfg.Address}}, leaving: map[string]uint64{},
		listenUntil: time.Now().Add(cfg.ContactWait), callers: map[string]datadir.Caller{}, foreignCallers: map[string]time.Time{},
		called: make(chan struct{}, 1), peersChanged: make(chan struct{}, 1),
		beganEmpty: cfg.Data.Identity().Cluster == "" && len(cfg.Peers) > 1,
	}
	for _, c := range cfg.Data.Identity().Callers {
		m.callers[c.Node] = c
	}
	cfg.Links.HandleFrame(FrameAddress, m.handleAddress)
	cfg.Links.HandleCall(callLeaving, m.handleLeaving)
	cfg.Links.Handle(link.ProtoMembers, func(conn net.Conn) { serve(conn, cfg.Log, m.answer) })
	return m
}

// Open gives Members the metadata. It is separate from New, because opening the metadata needs some methods of Members. It must be called
// before the links are started. It also evaluates the stored callers: the nodes that have connected to this node while its directory was
// new, because they count it as a member.
func (m *Members) Open(metadata Metadata) {
	m.metadata = metadata
	m.setClaimed(m.currentCallers())
}

// answer answers another node's question.
func (m *Members) answer(ctx context.Context, q question) (a answer, err error) {
	own := m.metadata.JoinStatus()
	a = answer{Cluster: own.Cluster, Excluded: m.wasRecoveredWithout(q.Node)}
	switch q.Kind {
	case askStanding: // how far this node has got in forming or joining a cluster
		a.JoinState, a.Members = uint8(own.JoinState), own.Members
	case askEnter: // admit q.Node, which is empty
		if err = m.metadata.Admit(ctx, raftstore.Peer{Name: q.Node, Addr: q.Addr}); err == nil {
			m.addresses.note(q.Node, q.Addr)
			m.Connect()
		}
	case askKnows:
		a.Known, err = m.metadata.KnowsMember(ctx, q.Node)
	case askLeave: // remove q.Node, which is not up
		err = m.cfg.Forget(ctx, q.Node)
	case askNewest: // the newest incarnation of q.Node that is known here
		a.Behind = q.Current && m.metadata.CatchUp(ctx) != nil // Current asks this node to catch up with its leader first
		a.Newest = m.newestIncarnationOf(q.Node)
		peer, linked := m.cfg.Links.Peer(q.Node)
		// Runs says that the newest incarnation is linked to this node, and is not the process that asks.
		a.Runs = linked && peer.ID.Incarnation == a.Newest && a.Newest != q.Incarnation
	default:
		err = fmt.Errorf("unknown membership request %q", q.Kind)
	}
	return a, err
}
