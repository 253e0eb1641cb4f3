package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"warren/metadata/state"
)

// Peer is a node of the cluster as Raft knows it.
type Peer struct {
	Name string // node name, Raft's server ID
	Addr string // inter-node host:port
}

// Prober asks nodes whether they are still the incarnation that counts as up. A new leader calls it before any other change
// of a queue goes through (metadata.md, NodesDown).
type Prober interface {
	// FindFailed returns those of the incarnations in up that do not answer, for one NodesDown command. up may include the calling node itself.
	// ctx ends with the leadership.
	FindFailed(ctx context.Context, up []state.NodeIncarnation) []state.DownNode
}

// Config configures Open. A zero duration or count takes the default that its comment names.
type Config struct {
	Dir    string // for the log and the snapshots; made if it is not there
	Self   string // this node's name
	Addr   string // the inter-node address under which the others reach this node
	Stream Stream
	// Peers lists the founding nodes of a new cluster, including this one, and must be the same on each of them. If it is empty, this node
	// forms a cluster alone. It is used only while Dir is empty.
	Peers []Peer
	// JoinOnly: an empty node that is not among Peers waits until one of them is in a cluster, and forms none with them.
	JoinOnly bool
	// Cluster is the id of this node's cluster, if it is known. A node with an id and an empty Dir never forms a new cluster.
	Cluster string
	// HasChecksums means that the first release, which writes no checksums, has not used Dir since this node was last up.
	HasChecksums bool
	// SetCluster remembers the id for the next start; it must be on disk when SetCluster returns. May be nil.
	SetCluster func(id string) error
	// OnBootstrap is called before this node becomes a voter of a new cluster. From then on, an earlier copy of Dir is out of date. May be
	// nil.
	OnBootstrap func() error
	// Join: an empty node waits to be added to a cluster (AddVoter) and forms none of its own.
	Join bool
	// Hold keeps a node that has data from voting and from asking for votes until Release is called. Meanwhile the caller checks whether
	// the disk is an old copy that lacks entries or votes which the node has acknowledged. An empty node is not held.
	Hold bool
	// ExcludedNodes lists the nodes without which the group was recovered (Recover). Their messages are refused while they are not members.
	ExcludedNodes []string
	// IsTooOld reports whether a member's release is too old for this one. Raft exchanges no messages with such a member. May be nil.
	IsTooOld func(node string) bool
	// Ask asks a peer for its JoinStatus. May be nil where all nodes are known to be new.
	Ask func(ctx context.Context, p Peer) (JoinStatus, error)
	// Enter asks a peer that belongs to a cluster to admit this empty node (Admit), and returns the cluster's id. It is required if Ask is
	// set.
	Enter func(ctx context.Context, via Peer) (cluster string, err error)
	// Claim says whether a cluster that is not among Peers counts this empty node as its member. May be nil.
	Claim func(context.Context) Claim
	// AddressOf returns a node's present address, or "" if only the address in Raft's configuration is known. May be nil.
	AddressOf func(node string) string
	// Forward carries a request to the HandleForward of another node and brings back its answer.
	Forward func(ctx context.Context, node string, req []byte) ([]byte, error)
	Prober  Prober
	// ElectionStagger is the time between the elections that the voters start in turn after a leader has died (ElectNow). If a candidate needs
	// longer to store its vote, the votes may split, and the next election waits for the timeout.
	ElectionStagger time.Duration
	// OpenDisk opens what Dir holds. Default: OpenFiles.
	OpenDisk func(dir string, log hclog.Logger) (Disk, error)
	// Stalled returns how long a write to the node's other files has been waiting, because a node that cannot write its messages must not
	// lead. May be nil.
	Stalled func() time.Duration
	// StalledAlone returns the part of a stall during which the other nodes could have gone on. Only that part counts against this node.
	// Default: the whole stall.
	StalledAlone func() time.Duration
	// PeerApplied returns the newest command that another node says it has applied. Without it, the state machine never counts as hanging.
	PeerApplied func(node string) uint64
	// OnHang is called when Hangs has changed. It must not block. May be nil.
	OnHang func()
	// Outgrown is called, at most once, if this node leads as the only member of its cluster, and learns that the cluster has grown and has
	// another leader. The Store's metadata are outdated then. Outgrown must not block. May be nil.
	Outgrown func(leader Peer)
	// Damaged is called, at most once, if the files are found to be damaged while they are in use. The Store goes on with the state in
	// memory, but has to be closed soon, and the next Open fails with a *DamageError. Damaged must not block. May be nil.
	Damaged func(error)
	// Init is the command that the first leader of a new cluster proposes. Its ID is replaced by the one that the nodes have agreed on,
	// which is that of the first peer by name.
	Init   *state.InitCluster
	Logger *slog.Logger
	// Clock returns a positive, monotonic time, which should keep advancing while the machine sleeps. Default: Go's monotonic clock.
	Clock func() time.Duration
	// RealTime dates the entries that this node appends. May be nil.
	RealTime func() time.Time
	// RoundTrip is the measured round trip to a node. Default: 0.
	RoundTrip func(node string) time.Duration
	// Committed, if not nil, is told how long each proposal of this node took until it was applied here.
	Committed func(took time.Duration)
	// Interval returns the failure detector's heartbeat interval for an incarnation of any node, or 0 if it is not known, which is the
	// default. That node's read leases (promises) last for two intervals.
	Interval func(state.NodeIncarnation) time.Duration

	HeartbeatTimeout  time.Duration // a follower without news of the leader stands for election after 1 to 2 times this; 700 ms
	LeaderLease       time.Duration // a leader that reaches no majority steps down after this; 500 ms
	SnapshotThreshold uint64        // entries between snapshots; 8192
	TrailingLogs      uint64        // entries kept behind a snapshot; 4096
	SnapshotInterval  time.Duration // how often Raft checks whether a snapshot is needed; 30 s
	CompareEvery      time.Duration // how often the leader compares the states of all nodes; 10 min
}

// ErrClosed: the Store is closed.
var ErrClosed = errors.New("raftstore: closed")

// maxInFlight limits the unanswered proposals of one node. Further proposals wait for a free slot.
const maxInFlight = 512

// maxUrgent is the separate limit for urgent proposals (state.IsUrgent), which do not wait behind the others.
const maxUrgent = 64

// Store is one node's member of the Raft group that replicates the metadata. Its methods may be called from any goroutine.
type Store struct {
	cfg         Config
	log         *slog.Logger
	fsm         *fsm
	marks       marks // the newest hashes of the state, to compare between nodes
	raft        *raft.Raft
	trans       *transport
	disk        *checksummedDisk
	openFutures openFutures
	logs        *raft.LogCache
	cluster     clusterID
	damage      atomic.Bool // noteDamage was called
	outgrown    atomic.Bool // Config.Outgrown was called
	hang        hangWatch

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	slots, urgentSlots chan struct{} // one per proposal in flight

	requests requestNumbers // numbers the proposals, so that repeats are recognised

	capacity         capacity             // enforces the limits on the number of queues
	heldPromise      heldPromise          // the read lease that this node holds
	promises         promises             // the read leases that the leader has given or inherited
	deduplicator     proposalDeduplicator // merges concurrent proposals of which only one can take effect
	verifications    verifications        // the leader's checks that the voters are still in its term
	lastLeaderAnswer atomic.Pointer[lastLeaderAnswer]

	lastLeader   atomic.Pointer[knownLeader]
	electedAlone atomic.Bool // leadIfOnlyVoter has started an election

	leading   leaderReadiness
	transfers sync.Map     // by member: the last term in which Raft was asked to hand it the leadership
	nudges    chan nudge   // commits of which followers are to be told at once
	over      *atomic.Bool // Close was called; see sink
	muted     atomic.Bool  // writes were given up, so no Raft message may leave; see giveUpWrites
}

// Open verifies the node's Raft files, starts Raft, and forms the cluster if Dir is empty and no peer has one. It returns before there is a
// leader. After a *DamageError, SetAside lets the node fetch everything from the other nodes. Other errors mean that a file could not be
// opened, as when another process uses Dir.
func Open(cfg Config) (*Store, error) {
	cfg = cfg.withDefaults()
	over := new(atomic.Bool)
	hlog := newLogger(cfg.Logger, over)
	raw, err := cfg.OpenDisk(cfg.Dir, hlog)
	if err != nil {
		return nil, err
	}
	disk, err := check(raw, cfg)
	if err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	s := &Store{cfg: cfg, log: cfg.Logger, over: over, fsm: newFSM(), disk: disk,
		slots: make(chan struct{}, maxInFlight), urgentSlots: make(chan struct{}, maxUrgent), nudges: make(chan nudge, 1)}
	disk.damaged = s.noteDamage
	s.fsm.mark = s.hashStateAsync
	s.fsm.restoring = s.dropStaleEntries
	s.leading.init()
	s.promises.until = map[string]time.Time{}
	s.cluster.id = cfg.Cluster
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if err := s.start(hlog); err != nil {
		s.cancel()
		return nil, errors.Join(err, disk.Close())
	}
	return s, nil
}

// start creates the transport and Raft on the opened disk, and starts the Store's goroutines. An empty node also begins to look for its cluster,
// unless Config.Join is set.
func (s *Store) start(hlog hclog.Logger) error {
	var err error
	if s.logs, err = raft.NewLogCache(512, s.disk); err != nil {
		return fmt.Errorf("open metadata log: %w", err)
	}
	rc := raft.DefaultConfig()
	rc.LocalID, rc.Logger = raft.ServerID(s.cfg.Self), hlog
	rc.HeartbeatTimeout, rc.ElectionTimeout = s.cfg.HeartbeatTimeout, s.cfg.HeartbeatTimeout
	rc.LeaderLeaseTimeout = s.cfg.LeaderLease
	rc.SnapshotThreshold, rc.TrailingLogs, rc.SnapshotInterval = s.cfg.SnapshotThreshold, s.cfg.TrailingLogs, s.cfg.SnapshotInterval
	// A leader that gives up its vote becomes a follower. By default Raft would shut down, and might never answer that very request.
	rc.ShutdownOnRemove = false
	notify := make(chan bool, 16)
	rc.NotifyCh = notify
	has, err := s.disk.hasData()
	if err != nil {
		return fmt.Errorf("read the metadata in %s: %w", s.cfg.Dir, err)
	}
	empty := !has
	s.trans = newTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Logger: hlog, ServerAddressProvider: s,
		Stream: layer{s.cfg.Stream, addr(s.cfg.Addr), s.mustNotLead, s.muted.Load, s.cfg.IsTooOld}, MaxPool: maxPooled, Timeout: raftTimeout}), s.configured)
	s.trans.refusesSender, s.trans.cluster = s.refusesSender, s.cluster.get
	s.trans.distant.lease, s.trans.distant.roundTrip = s.cfg.LeaderLease, s.cfg.RoundTrip
	// The gate lets Raft's messages pass if the node has data or waits to be added. An empty node refuses requests for votes until it has a
	// configuration.
	s.trans.gate.set(!empty || s.cfg.Join, empty)
	s.trans.gate.hold(s.cfg.Hold && !empty)
	if s.raft, err = raft.NewRaft(rc, s.fsm, newAheadLog(s), &orderedVotes{StableStore: s.disk}, s.disk, s.trans); err != nil {
		return errors.Join(fmt.Errorf("start raft: %w", err), s.trans.close())
	}
	s.Subscribe(s.raiseWatermark())
	s.Subscribe(s.learnCluster)
	s.Subscribe(s.upgradeDisk)
	s.trans.start(s.raft)
	s.wg.Go(func() { s.watchLeadership(notify) })
	s.wg.Go(s.nudgeLoop)
	s.wg.Go(s.scrub)
	s.wg.Go(s.renewPromises)
	s.wg.Go(s.adaptTimeouts)
	s.wg.Go(s.compactLoop)
	s.wg.Go(s.watchStateMachine)
	if empty && !s.cfg.Join {
		s.wg.Go(s.joinOrFormCluster)
	}
	s.leadIfOnlyVoter()
	return nil
}

func (c Config) withDefaults() Config {
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	def(&c.HeartbeatTimeout, 700*time.Millisecond)
	def(&c.LeaderLease, min(500*time.Millisecond, c.HeartbeatTimeout))
	def(&c.ElectionStagger, 150*time.Millisecond)
	def(&c.SnapshotInterval, 30*time.Second)
	def(&c.CompareEvery, 10*time.Minute)
	if c.SnapshotThreshold == 0 {
		c.SnapshotThreshold = 8192
	}
	if c.TrailingLogs == 0 {
		c.TrailingLogs = 4096
	}
	if c.OpenDisk == nil {
		c.OpenDisk = OpenFiles
	}
	if c.Clock == nil {
		began := time.Now()
		c.Clock = func() time.Duration { return time.Since(began) }
	}
	if c.RoundTrip == nil {
		c.RoundTrip = func(string) time.Duration { return 0 }
	}
	if c.IsTooOld == nil {
		c.IsTooOld = func(string) bool { return false }
	}
	if c.Interval == nil {
		c.Interval = func(state.NodeIncarnation) time.Duration { return 0 }
	}
	if c.PeerApplied == nil {
		c.PeerApplied = func(string) uint64 { return 0 }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Release lets a node that Config.Hold has held take part in Raft. Repeating it is harmless.
func (s *Store) Release() {
	s.trans.gate.hold(false)
	s.leadIfOnlyVoter()
}

// Close stops this node's Raft and waits for everything that the Store has started. The node stays a member of the group. Callers of Propose get
// ErrClosed.
func (s *Store) Close() error {
	s.cancel()
	s.over.Store(true)
	shutDown := make(chan struct{})
	s.wg.Go(func() { s.giveUpWrites(shutDown) })
	s.openFutures.close()
	err := s.raft.Shutdown().Error()
	close(shutDown)
	terr := s.trans.close()
	s.wg.Wait()
	return errors.Join(err, terr, s.disk.Close())
}

// View calls fn with the state under a read lock. fn must be quick, must not call Propose, Subscribe or View, and must take no lock under
// which another goroutine calls View. The records that the state returns may be kept.
func (s *Store) View(fn func(*state.State)) { s.fsm.view(fn) }

// ViewBetweenCommands calls fn with the state at a moment when the subscribers have been told of all changes, and applies no command until
// fn returns. It holds no read lock, so fn may take long, and may call View or take locks under which other goroutines call View. fn must
// not call Propose or Subscribe, and a subscriber must not call ViewBetweenCommands.
func (s *Store) ViewBetweenCommands(fn func(*state.State)) { s.fsm.viewBetweenCommands(fn) }

// Subscribe calls fn at once with a Reset, and from then on with every change, in order, before Propose returns for it on
// this node. fn runs on the goroutine that applies the log: it must not block and must not call Propose; it may call View.
func (s *Store) Subscribe(fn Subscriber) { s.fsm.subscribe(fn) }

// Applied is the index of the newest command that is applied here and that all subscribers have been told of.
func (s *Store) Applied() (index uint64) { return s.fsm.progress.applied.Load() }

// WaitApplied waits until the command at index, as found in a Result, has been applied here and all subscribers have been told.
func (s *Store) WaitApplied(ctx context.Context, index uint64) error {
	w := s.fsm.progress.addWaiter(index)
	if w == nil {
		return nil
	}
	select {
	case <-w.reached:
		return nil
	case <-ctx.Done():
		s.fsm.progress.removeWaiter(w)
		return fmt.Errorf("wait for metadata entry %d (at %d): %w", index, s.Applied(), ctx.Err())
	case <-s.ctx.Done():
		s.fsm.progress.removeWaiter(w)
		return ErrClosed
	}
}

// Leader is the node that leads the group as far as this node knows, "" if there is none, and the present term.
func (s *Store) Leader() (node string, term uint64) {
	_, id := s.raft.LeaderWithID()
	if string(id) == s.cfg.Self && s.mustNotLead() {
		return "", s.raft.CurrentTerm() // the other nodes are about to elect a new leader
	}
	return string(id), s.raft.CurrentTerm()
}

// IsLeader says whether this node leads.
func (s *Store) IsLeader() bool { return s.raft.State() == raft.Leader && !s.mustNotLead() }

// Member is a server of the group's configuration.
type Member struct {
	Peer
	Voter bool
}

// Members is the newest configuration known here, by name.
func (s *Store) Members() ([]Member, error) {
	f := s.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, fmt.Errorf("read raft configuration: %w", err)
	}
	var out []Member
	for _, srv := range f.Configuration().Servers {
		out = append(out, Member{Peer{string(srv.ID), string(srv.Address)}, srv.Suffrage == raft.Voter})
	}
	slices.SortFunc(out, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

// MemberNames returns the names of all members, including non-voters.
func (s *Store) MemberNames() (names []string) {
	ms, err := s.Members()
	if err != nil {
		return nil
	}
	for _, m := range ms {
		names = append(names, m.Name)
	}
	return names
}

// Voters are the names of the voters, ascending.
func (s *Store) Voters() (names []string) {
	ms, err := s.Members()
	if err != nil {
		return nil
	}
	for _, m := range ms {
		if m.Voter {
			names = append(names, m.Name)
		}
	}
	return names
}

// ServerAddr implements raft.ServerAddressProvider. It returns a member's present address, prefixed with its name.
func (s *Store) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	for _, srv := range s.raft.GetConfiguration().Configuration().Servers { // Members costs too much for every heartbeat
		if srv.ID == id {
			m := Member{Peer: Peer{string(id), string(srv.Address)}}
			return raft.ServerAddress(m.Name + nameMark + s.addressOf(m)), nil
		}
	}
	return "", fmt.Errorf("%s is not a member", id)
}

// refusesSender reports whether a message must be refused, because its sender's release is too old (Config.IsTooOld), the group was recovered
// without the sender (Config.ExcludedNodes), or this node's metadata are outdated (Config.Outgrown).
func (s *Store) refusesSender(cmd any) bool {
	h, ok := cmd.(raft.WithRPCHeader)
	if !ok {
		return false
	}
	header := h.GetRPCHeader()
	if s.cfg.IsTooOld(string(header.ID)) || s.noticesOutgrownDisk(cmd) {
		return true
	}
	if !slices.Contains(s.cfg.ExcludedNodes, string(header.ID)) {
		return false
	}
	ms, err := s.Members()
	return err == nil && !slices.ContainsFunc(ms, func(m Member) bool { return m.Name == string(header.ID) })
}

// configured reports whether this node has a Raft configuration with at least one member.
func (s *Store) configured() bool {
	ms, err := s.Members()
	return err == nil && len(ms) > 0
}

// header returns the header for a message of Raft that this package sends itself.
func (s *Store) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(s.cfg.Self),
		Addr: s.trans.EncodePeer(raft.ServerID(s.cfg.Self), raft.ServerAddress(s.cfg.Addr))}
}
