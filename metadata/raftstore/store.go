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
	// Gone returns those of the incarnations that do not answer, ready to be closed in one command. It must answer for the
	// calling node itself, too. ctx ends with the leadership.
	Gone(ctx context.Context, up []state.Place) []state.DownNode
}

// Config is what Open needs. Zero durations and counts take the defaults that are named.
type Config struct {
	Dir    string // for the log and the snapshots; made if it is not there
	Self   string // this node's name
	Addr   string // the inter-node address under which the others reach this node
	Stream Stream
	// Peers is the list that a new cluster begins with, this node among them, the same on each of its nodes. Empty: a
	// cluster of this node alone. It is looked at only while Dir is empty.
	Peers []Peer
	// JoinOnly: an empty node that is not among Peers waits until one of them is in a cluster, and forms none with them.
	JoinOnly bool
	// Cluster is the id of the cluster that this node belongs to, as far as known. A node that has it and an empty Dir forms no other.
	Cluster string
	// Identified: the first release, which writes no checksums, has not used Dir since this node was last up.
	Identified bool
	// SetCluster remembers the id for the next start; it must be on disk when SetCluster returns. May be nil.
	SetCluster func(id string) error
	// Founding is called before this node becomes a voter of a new cluster. From then on, a copy of Dir is an old disk. May be nil.
	Founding func() error
	// Join: an empty node waits to be added to a cluster (AddVoter) and forms none of its own.
	Join bool
	// Hold: a node that was a member before neither votes nor asks for votes before Release is called: its caller finds out first
	// whether its disk is older than what it vouched for since. An empty node is not held.
	Hold bool
	// Shunned are nodes that the group was recovered without (Recover): what they say is not heard while they are no members.
	Shunned []string
	// Barred reports whether a member's release is too old for this one. Raft exchanges no messages with such a member. May be nil.
	Barred func(node string) bool
	// Ask asks a peer for its Answer. May be nil where all nodes are known to be new.
	Ask func(ctx context.Context, p Peer) (Answer, error)
	// Enter asks a peer, which belongs to a cluster, to let this empty node in (Admit), and returns the cluster's id. Needed with Ask.
	Enter func(ctx context.Context, via Peer) (cluster string, err error)
	// Claim says whether a cluster that is not among Peers counts this empty node as its member. May be nil.
	Claim func(context.Context) Claim
	// AddressOf is where a node is reached now, "" if nobody said other than the group's configuration. May be nil.
	AddressOf func(node string) string
	// Forward carries a request to the HandleForward of another node and brings back its answer.
	Forward func(ctx context.Context, node string, req []byte) ([]byte, error)
	Prober  Prober
	// StandPause is how long each further voter leaves the one before it to win the election after a leader that died. If that one
	// needs longer to store its vote, the votes may split, and the next election waits for the timeout.
	StandPause time.Duration
	// OpenDisk opens what Dir holds. Default: OpenFiles.
	OpenDisk func(dir string, log hclog.Logger) (Disk, error)
	// Stalled is for how long the node's other files have not been written, though they should: a node that cannot write its messages does
	// not lead. May be nil.
	Stalled func() time.Duration
	// StalledAlone is how much of a stall counts, because the others could have gone on meanwhile. Default: all of it.
	StalledAlone func() time.Duration
	// Damaged is told, at most once, that the files turned out to be damaged while they are in use. The Store goes on with what it has in
	// memory; it has to be closed soon, and the next Open fails with a *DamageError. It must not block. May be nil.
	Damaged func(error)
	// Init is what the first leader of a new cluster proposes, with the id that its nodes agreed on: that of the first peer by name.
	Init   *state.InitCluster
	Logger *slog.Logger
	// Clock is positive, and should run on while the machine sleeps. Default: Go's monotonic clock.
	Clock func() time.Duration
	// RealTime dates the entries that this node appends. May be nil.
	RealTime func() time.Time
	// RoundTrip is the measured round trip to a node. Default: 0.
	RoundTrip func(node string) time.Duration
	// Committed, if not nil, is told how long each proposal of this node took until it was applied here.
	Committed func(took time.Duration)
	// Interval is the time between the failure detector's heartbeats at an incarnation of a node, this one included. Its
	// promises last for two of them. Default, and if it is not known: 0.
	Interval func(state.Place) time.Duration

	HeartbeatTimeout  time.Duration // a follower without news of the leader stands for election after 1 to 2 times this; 700 ms
	LeaderLease       time.Duration // a leader that reaches no majority steps down after this; 500 ms
	SnapshotThreshold uint64        // entries between snapshots; 8192
	TrailingLogs      uint64        // entries kept behind a snapshot; 4096
	SnapshotInterval  time.Duration // how often to look; 30 s
	CompareEvery      time.Duration // how often the leader compares the states of all nodes; 10 min
}

// ErrClosed: the Store is closed.
var ErrClosed = errors.New("raftstore: closed")

// maxInFlight bounds the proposals of one node that wait for an answer; more wait for a place.
const maxInFlight = 512

// maxUrgent is the same for urgent proposals (state.Urgent), which do not wait behind the others.
const maxUrgent = 64

// Store is one node's part of the metadata group. Its methods may be called from any goroutine.
type Store struct {
	cfg       Config
	log       *slog.Logger
	fsm       *fsm
	marks     marks
	raft      *raft.Raft
	trans     *transport
	disk      *checked
	questions questions
	logs      *raft.LogCache
	cluster   clusterID
	damage    atomic.Bool // noteDamage was called

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	slots, urgentSlots chan struct{} // one per proposal in flight

	requests requestNumbers

	capacity      capacity
	trust         trust
	promises      promises
	twins         twins
	verifications verifications
	answerer      atomic.Pointer[answerer]

	lastLeader atomic.Pointer[knownLeader]

	leading   leading
	transfers sync.Map // by member: the last term in which Raft was asked to hand it the leadership
	nudges    chan nudge
	over      *atomic.Bool // Close was called; see sink
	mute      atomic.Bool  // what the others hear is not on disk: they hear nothing
}

// Open starts the node's part of the group, and forms the cluster if Dir is empty and no peer has one. It returns before
// there is a leader. It reads all files first. Errors: a *DamageError, after which SetAside lets the node get everything from the
// others; or what could not be opened, as when another process uses Dir.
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
	s.fsm.mark = s.markLater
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
		Stream: layer{s.cfg.Stream, addr(s.cfg.Addr), s.hangs, s.mute.Load, s.cfg.Barred}, MaxPool: maxPooled, Timeout: raftTimeout}), s.configured)
	s.trans.shuns, s.trans.cluster = s.shuns, s.cluster.get
	s.trans.distant.lease, s.trans.distant.roundTrip = s.cfg.LeaderLease, s.cfg.RoundTrip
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
	if empty && !s.cfg.Join {
		s.wg.Go(s.form)
	}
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
	def(&c.StandPause, 150*time.Millisecond)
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
	if c.Barred == nil {
		c.Barred = func(string) bool { return false }
	}
	if c.Interval == nil {
		c.Interval = func(state.Place) time.Duration { return 0 }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Release ends what Config.Hold began. Repeating it is harmless.
func (s *Store) Release() { s.trans.gate.hold(false) }

// Close stops this node's Raft and waits for everything that the Store has started. The node stays a member of the group. Callers of Propose get
// ErrClosed.
func (s *Store) Close() error {
	s.cancel()
	s.over.Store(true)
	shutDown := make(chan struct{})
	s.wg.Go(func() { s.giveUpWrites(shutDown) })
	s.questions.close()
	err := s.raft.Shutdown().Error()
	close(shutDown)
	terr := s.trans.close()
	s.wg.Wait()
	return errors.Join(err, terr, s.disk.Close())
}

// View calls fn with the state under a read lock. fn must be quick and must not call Propose, Subscribe or View. What the state
// hands out may be kept.
func (s *Store) View(fn func(*state.State)) { s.fsm.view(fn) }

// Subscribe calls fn at once with a Reset, and from then on with every change, in order, before Propose returns for it on
// this node. fn runs on the goroutine that applies the log: it must not block and must not call Propose; it may call View.
func (s *Store) Subscribe(fn Subscriber) { s.fsm.subscribe(fn) }

// Applied is the index of the newest command that is applied here and that all subscribers have been told of.
func (s *Store) Applied() (index uint64) { return s.fsm.progress.applied.Load() }

// WaitApplied waits until the command at index, as found in a Result, has been applied here and all subscribers have been told.
func (s *Store) WaitApplied(ctx context.Context, index uint64) error {
	w := s.fsm.progress.expect(index)
	if w == nil {
		return nil
	}
	select {
	case <-w.reached:
		return nil
	case <-ctx.Done():
		s.fsm.progress.abandon(w)
		return fmt.Errorf("wait for metadata entry %d (at %d): %w", index, s.Applied(), ctx.Err())
	case <-s.ctx.Done():
		s.fsm.progress.abandon(w)
		return ErrClosed
	}
}

// Leader is the node that leads the group as far as this node knows, "" if there is none, and the present term.
func (s *Store) Leader() (node string, term uint64) {
	_, id := s.raft.LeaderWithID()
	if string(id) == s.cfg.Self && s.hangs() {
		return "", s.raft.CurrentTerm() // the others are about to elect one
	}
	return string(id), s.raft.CurrentTerm()
}

// IsLeader says whether this node leads.
func (s *Store) IsLeader() bool { return s.raft.State() == raft.Leader && !s.hangs() }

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

// MemberNames are those of the voters and the other members.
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

// ServerAddr implements raft.ServerAddressProvider: where a member is reached now, with its name.
func (s *Store) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	for _, srv := range s.raft.GetConfiguration().Configuration().Servers { // Members costs too much for every heartbeat
		if srv.ID == id {
			m := Member{Peer: Peer{string(id), string(srv.Address)}}
			return raft.ServerAddress(m.Name + nameMark + s.addressOf(m)), nil
		}
	}
	return "", fmt.Errorf("%s is not a member", id)
}

// shuns says whether a message comes from a node that the group was recovered without.
func (s *Store) shuns(cmd any) bool {
	h, ok := cmd.(raft.WithRPCHeader)
	if !ok {
		return false
	}
	header := h.GetRPCHeader()
	if s.cfg.Barred(string(header.ID)) {
		return true
	}
	if !slices.Contains(s.cfg.Shunned, string(header.ID)) {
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
