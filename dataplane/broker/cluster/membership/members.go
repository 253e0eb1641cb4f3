// Package membership tracks a node's membership of its cluster: where the other nodes are, which of them are stopping, whether the cluster
// has removed this node, and whether its disk is as new as the cluster remembers.
//
// # Terms
//
//   - A node is empty if its data directory holds no cluster. It stays fresh from an empty start until it has found other members.
//   - To call a node is to try to link to it. Members keep calling a member that is away, so a node that has lost its disk learns of its
//     old cluster from its callers. A caller claims the node if the caller's cluster still counts the node as a member.
//   - A cluster is recovered without some nodes when an operator has declared them lost and has rebuilt the cluster from one survivor
//     ('warren recover'). Those nodes are excluded until they join again with an empty disk.
//
// For the other terms, see [state.NodeIncarnation] and [warren/dataplane/link].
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

// RejectedError stops a node that its cluster does not accept.
type RejectedError struct{ Text string }

// Error implements error.
func (e *RejectedError) Error() string { return e.Text }

// Metadata is this node's access to the Raft group of the metadata; see raftstore.Store.
type Metadata interface {
	View(func(*state.State))
	Members() ([]raftstore.Member, error)
	JoinStatus() raftstore.JoinStatus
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

// Config configures Members.
type Config struct {
	Self    string
	Address string // of this node's inter-node listener, as others reach it
	DataDir string // only for messages to operators
	Log     *slog.Logger
	Data    *datadir.Dir
	Links   Links
	// Peers are the configured peers. They count until there is a cluster.
	Peers []config.Peer
	// RecoverCommand is the command that an operator runs to recover this node when other nodes are lost. "--lost NODE" is appended for
	// each of them.
	RecoverCommand string
	// ContactWait is how long a node that has started empty waits for its old cluster to connect to it, before it forms a new one.
	ContactWait time.Duration
	// Renew, if not nil, asks for a new incarnation of the node, because the current one's number was already used with another disk.
	Renew func()
	// Forget removes a node that is not up from the cluster. It is not an error if the node is not a member.
	Forget func(ctx context.Context, node string) error
}

// Members tracks the other members of this node's cluster. It remembers the callers while this node is fresh (claim.go), and at any time
// the rivals, which are callers from another cluster than this node's own (rivals.go). Its methods may be called from any goroutine, unless
// they say otherwise.
type Members struct {
	cfg           Config
	metadata      Metadata
	excludedNodes []string // nodes that the cluster was recovered without
	beganEmpty    bool     // see StartedEmpty

	addresses   addressBook
	caughtUp    atomic.Bool
	asked       atomic.Bool  // see MayVote
	contacted   atomic.Bool  // another node has asked for a link
	waitReason  atomic.Value // a string; see WaitReason
	claimReason atomic.Value // a string; see ClaimConflict

	listenUntil  time.Time     // see Config.ContactWait
	called       chan struct{} // signals a new caller
	peersChanged chan struct{} // signals that the result of Peers has changed
	// callerTimeouts counts the questions to callers that have timed out. It lengthens the timeout, because there is no link that could
	// measure their round trip.
	callerTimeouts atomic.Int32

	mu             sync.Mutex
	callers        map[string]datadir.Caller
	foreignCallers map[string]time.Time // when each rival last called
	leaving        map[string]uint64    // incarnations that are stopping

	storedMembers []datadir.Member // the members that the data directory holds; only storeMembers uses it
}

// QueryJoinState implements raftstore's Config.Ask.
func (m *Members) QueryJoinState(ctx context.Context, p raftstore.Peer) (raftstore.JoinStatus, error) {
	return QueryJoinState(ctx, m.cfg.Links, p.Addr, m.cfg.Self)
}

// Enter implements raftstore's Config.Enter. It first makes sure that this node's incarnation number is new to the cluster. An empty node
// takes that number from the clock, so its previous disk may have used the same or a higher one, and the other nodes would then mistake it
// for that earlier incarnation.
func (m *Members) Enter(ctx context.Context, via raftstore.Peer) (cluster string, err error) {
	// If the question fails, CheckDisk finds a number that was used.
	newest := question{Kind: askNewest, Node: m.cfg.Self, Current: true}
	// Identity.Up is 0 if this disk has never proposed an incarnation. SetIncarnationFloor then makes the next number higher than the
	// newest that the cluster knows.
	if a, err := ask(ctx, m.cfg.Links, via.Addr, newest); err == nil && m.cfg.Data.Identity().Up == 0 {
		if a.Behind { // After a restart of all nodes, the member may not have applied this node's last start yet.
			return "", fmt.Errorf("%s reaches no leader yet", via.Name)
		}
		if err := m.cfg.Data.SetIncarnationFloor(a.Newest); err != nil {
			return "", err
		}
		if m.IncarnationTaken() && m.cfg.Renew != nil {
			m.cfg.Renew()
		}
	}
	return Enter(ctx, m.cfg.Links, via.Addr, m.cfg.Self, m.cfg.Address)
}

// IncarnationTaken reports whether the current incarnation's number is not above Identity.Above, a number that the cluster knows from another
// disk.
func (m *Members) IncarnationTaken() bool {
	id := m.cfg.Data.Identity()
	return id.Above > 0 && id.Incarnation <= id.Above
}
