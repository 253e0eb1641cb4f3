// Package membership tracks a node's membership of its cluster: where the other nodes are, which of them are stopping, whether the cluster
// has removed this node, and whether its disk is as new as the cluster remembers.
package membership

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/datadir"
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
	CatchUp(context.Context) error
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
	// Listen is for how long a fresh node waits for a call of its old cluster before it forms a new one.
	Listen time.Duration
	// Renew, if not nil, asks for a new incarnation: the cluster knows the number of the present one from another disk.
	Renew func()
	// Forget takes a node that is not up out of the cluster; that it is no member is no error.
	Forget func(ctx context.Context, node string) error
}

// Members knows the other nodes. Its methods may be called from any goroutine, unless they say otherwise.
type Members struct {
	cfg        Config
	metadata   Metadata
	shunned    []string // nodes that the cluster was recovered without
	beganEmpty bool     // see BeganEmpty

	addresses addressBook
	caughtUp  atomic.Bool
	asked     atomic.Bool  // see MayVote
	contacted atomic.Bool  // another node has asked for a link
	waiting   atomic.Value // a string; see Waiting
	claimed   atomic.Value // a string; see Claimed

	listenUntil time.Time     // see Config.Listen
	called      chan struct{} // there is a new caller
	outdated    chan struct{} // Peers has changed
	// lateCallers counts the questions to callers that have timed out. No link measures their distance.
	lateCallers atomic.Int32

	mu      sync.Mutex
	callers map[string]datadir.Caller
	rivals  map[string]time.Time // when each has called last
	leaving map[string]uint64    // incarnations that are stopping

	remembered []datadir.Member // what the data directory holds; Remember alone uses it
}

// Standing is raftstore's Config.Ask.
func (m *Members) Standing(ctx context.Context, p raftstore.Peer) (raftstore.Answer, error) {
	return Standing(ctx, m.cfg.Links, p.Addr, m.cfg.Self)
}

// Enter is raftstore's Config.Enter. Incarnations come from the clock, so the node's last disk may have used the present one, or a
// higher one; the others would take this node for that one.
func (m *Members) Enter(ctx context.Context, via raftstore.Peer) (cluster string, err error) {
	// If the question fails, CheckDisk finds a number that was used.
	newest := question{Kind: askNewest, Node: m.cfg.Self, Current: true}
	if a, err := ask(ctx, m.cfg.Links, via.Addr, newest); err == nil && m.cfg.Data.Identity().Up == 0 {
		if a.Behind { // after a restart of all nodes, it may not have applied this node's last start yet
			return "", fmt.Errorf("%s reaches no leader yet", via.Name)
		}
		if err := m.cfg.Data.Skip(a.Newest); err != nil {
			return "", err
		}
		if m.NumberTaken() && m.cfg.Renew != nil {
			m.cfg.Renew()
		}
	}
	return Enter(ctx, m.cfg.Links, via.Addr, m.cfg.Self, m.cfg.Address)
}

// NumberTaken says whether the present incarnation is not above those that the cluster knows from another disk.
func (m *Members) NumberTaken() bool {
	id := m.cfg.Data.Identity()
	return id.Above > 0 && id.Incarnation <= id.Above
}
