// Package membership is a node's part in who belongs to its cluster, beside the metadata: where the other nodes are, which of them are
// stopping, whether the cluster still wants this node, and whether its disk is as new as the cluster remembers.
package membership

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/broker/config"
	"warren/dataplane/broker/datadir"
	"warren/dataplane/link"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// UnwelcomeError ends a node that its cluster does not take.
type UnwelcomeError struct{ Text string }

// Error implements error.
func (e *UnwelcomeError) Error() string { return e.Text }

// Metadata is this node's part in the metadata group; see raftstore.Store.
type Metadata interface {
	View(func(*state.State))
	Members() ([]raftstore.Member, error)
	Answer() raftstore.Answer
	Admit(context.Context, raftstore.Peer) error
	KnowsMember(ctx context.Context, name string) (bool, error)
}

// Links are the links to the other nodes; see link.Transport.
type Links interface {
	Dialer
	SendTo(to link.PeerID, kind link.FrameKind, parts ...[]byte) error
	Call(ctx context.Context, node, method string, body []byte) ([]byte, error)
	Connected() []link.PeerInfo
	Peer(node string) (link.PeerInfo, bool)
	SetPeers([]link.Peer)
	Handle(proto link.Proto, h func(net.Conn))
	HandleCall(method string, h link.CallHandler)
	HandleFrame(kind link.FrameKind, h func(from link.PeerID, body []byte))
}

// Config of Members.
type Config struct {
	Self    string
	Address string // of this node's inter-node listener, as others reach it
	DataDir string // for texts
	Log     *slog.Logger
	Data    *datadir.Dir
	Links   Links
	// Peers are those of the configuration; they count until there is a cluster.
	Peers []config.Peer
	// RecoverCommand is what an operator runs to recover this node without others that are lost; "--lost NODE" follows for each.
	RecoverCommand string
	// Forget takes a node that is not up out of the cluster; that it is no member is no error.
	Forget func(ctx context.Context, node string) error
}

// Members knows the other nodes. Its methods may be called from any goroutine, unless they say otherwise.
type Members struct {
	cfg      Config
	metadata Metadata
	shunned  []string // nodes that the cluster was recovered without

	addresses addressBook
	caughtUp  atomic.Bool
	waiting   atomic.Value // a string; see Waiting

	mu      sync.Mutex
	leaving map[string]uint64 // incarnations that are stopping

	remembered []datadir.Member // what the data directory holds; Remember alone uses it
}

// New makes the Members of a node, and answers other nodes' questions from Open on; the links must not have been started yet.
func New(cfg Config) *Members {
	m := &Members{
		cfg: cfg, shunned: cfg.Data.Identity().Shunned, addresses: addressBook{told: map[string]string{cfg.Self: cfg.Address}}, leaving: map[string]uint64{},
	}
	cfg.Links.HandleFrame(FrameAddress, m.addressTold)
	cfg.Links.HandleCall(callLeaving, m.leavingTold)
	cfg.Links.Handle(link.ProtoMembers, func(conn net.Conn) { serve(conn, cfg.Log, m.answer) })
	return m
}

// Open gives Members the metadata, which need some of its methods to be opened themselves. It comes before the links are started.
func (m *Members) Open(metadata Metadata) { m.metadata = metadata }

// answer answers another node's question.
func (m *Members) answer(ctx context.Context, q question) (a answer, err error) {
	own := m.metadata.Answer()
	a = answer{Cluster: own.Cluster, Shunned: m.shuns(q.Node)}
	switch q.Kind {
	case askStanding:
		a.Standing, a.Members = uint8(own.Standing), own.Members
	case askEnter:
		if err = m.metadata.Admit(ctx, raftstore.Peer{Name: q.Node, Addr: q.Addr}); err == nil {
			m.addresses.note(q.Node, q.Addr)
			m.Connect()
		}
	case askKnows:
		a.Known, err = m.metadata.KnowsMember(ctx, q.Node)
	case askLeave:
		err = m.cfg.Forget(ctx, q.Node)
	case askNewest:
		a.Newest = m.newestOf(q.Node)
	default:
		err = fmt.Errorf("unknown question %q", q.Kind)
	}
	return a, err
}

// Standing is raftstore's Config.Ask.
func (m *Members) Standing(ctx context.Context, p raftstore.Peer) (raftstore.Answer, error) {
	return Standing(ctx, m.cfg.Links, p.Addr, m.cfg.Self)
}

// Enter is raftstore's Config.Enter.
func (m *Members) Enter(ctx context.Context, via raftstore.Peer) (cluster string, err error) {
	return Enter(ctx, m.cfg.Links, via.Addr, m.cfg.Self, m.cfg.Address)
}

// disownedTimeout bounds Disowned: without a leader nobody can answer.
const disownedTimeout = 3 * time.Second

// Disowned asks the other members, when no leader is found for long, whether they still know this node. It was forgotten if one
// says so for a leader of the same cluster: the error is an *UnwelcomeError then.
func (m *Members) Disowned(ctx context.Context) error {
	own := m.metadata.Answer()
	if own.Standing == raftstore.Empty || own.Standing == raftstore.Orphaned {
		return nil // it waits to be let in
	}
	ctx, cancel := context.WithTimeout(ctx, disownedTimeout)
	defer cancel()
	all, ctx := errgroup.WithContext(ctx) // at once, so that one that hangs does not use up the time of the others
	for _, p := range m.Peers() {
		all.Go(func() error {
			a, err := ask(ctx, m.cfg.Links, p.Addr, question{Kind: askKnows, Node: m.cfg.Self})
			if err == nil && a.Shunned {
				return m.shunnedBy(p.Node)
			}
			if err != nil || a.Known || own.Cluster != "" && a.Cluster != own.Cluster {
				return nil
			}
			return &UnwelcomeError{fmt.Sprintf("Node %s thinks it's clustered with node %s, but %s disagrees: it was forgotten there, or reset. "+
				"To let it join anew, move its data directory %s away and start it", m.cfg.Self, p.Node, p.Node, m.cfg.DataDir)}
		})
	}
	return all.Wait()
}

// CheckMember is Disowned for a node that has caught up. Raft's leader goes on speaking to a node that it has just removed, so catching up
// does not prove that it belongs.
func (m *Members) CheckMember(ctx context.Context) error {
	members, err := m.metadata.Members()
	if err != nil {
		return fmt.Errorf("look for this node among the members: %w", err)
	}
	for _, member := range members {
		if member.Name == m.cfg.Self {
			return nil
		}
	}
	return m.Disowned(ctx)
}

// shuns says whether this node's cluster was recovered without another node, which has not been let in anew since. If that node
// came back on its old disk, with the others that were given up it might make a majority of the cluster that was.
func (m *Members) shuns(name string) bool {
	if !slices.Contains(m.shunned, name) {
		return false
	}
	members, err := m.metadata.Members()
	return err == nil && !slices.ContainsFunc(members, func(m raftstore.Member) bool { return m.Name == name })
}

// shunnedBy ends a node that was given up.
func (m *Members) shunnedBy(other string) error {
	return &UnwelcomeError{fmt.Sprintf("the cluster of %s was recovered without %s (warren recover), which was taken to be lost: what it "+
		"has is not heard any more. Move its data directory %s away and start it empty to let it join", other, m.cfg.Self, m.cfg.DataDir)}
}
