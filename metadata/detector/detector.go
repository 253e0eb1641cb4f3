package detector

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
	"warren/metadata/base/rwlock"
	"warren/metadata/state"
)

// Network is how the detector reaches the other nodes.
type Network interface {
	// SendHeartbeat sends a payload to a node's HandleHeartbeat. It must not block, and drops a payload that it cannot send.
	SendHeartbeat(node string, payload []byte)
	// Report tells a node's HandleReport that this node's link to that incarnation ended. It must not block.
	Report(to string, of state.NodeIncarnation)
	// Dial tries the inter-node listener of a node.
	Dial(ctx context.Context, node string) DialResult
	// TryHandshake says whether a node's process completes the handshake of a new connection.
	TryHandshake(ctx context.Context, node string) bool
	// AskEnded asks another node whether it knows that an incarnation has ended for certain (its HandleAskEnded); an error if that node
	// cannot be asked.
	AskEnded(ctx context.Context, via string, of state.NodeIncarnation) (bool, error)
	// AskDial asks the node via to dial another node (HandleAskDial). It returns an error if via cannot be asked.
	AskDial(ctx context.Context, via, node string) (DialResult, error)
}

// Raft is the detector's view of the metadata's Raft group. metadata/raftstore's Store provides it.
type Raft interface {
	// Leader is the leader as far as known, "" for none, and the present term.
	Leader() (node string, term uint64)
	IsLeader() bool
	Applied() uint64
	// Hangs reports whether this node's state machine stands still while a majority has applied later commands.
	Hangs() bool
	// Voters are the names of the voters.
	Voters() []string
	// NodesDown proposes the command and waits for its outcome.
	NodesDown(ctx context.Context, down []state.DownNode) error
	// FormerLeader returns the leader that this node has forgotten because an election began, until there is a new leader.
	FormerLeader() string
	// ElectNow starts an election if this node is next after a leader that is surely dead.
	ElectNow(dead string) bool
}

// Events receives the detector's decisions about this node. The calls come from the detector's goroutines, one at a time, and must not
// block.
type Events interface {
	// Deposed reports that this incarnation was declared down. The node must stop its masters and mirrors, begin a new incarnation (Renew),
	// and propose NodeUp.
	Deposed(incarnation uint64)
	// Pause reports that the node has to stop serving, as in a minority, or may serve again. A paused node must close its clients.
	Pause(paused bool, why string)
}

// Config is what New needs.
type Config struct {
	Self        string
	Incarnation uint64
	// EndedIncarnation is the newest earlier incarnation of this node that has ended for certain; 0: none is known.
	EndedIncarnation uint64
	// Clock is the time since some fixed moment, by CLOCK_BOOTTIME.
	Clock func() time.Duration
	// Wall reads the machine's clock. TimeAhead is how many milliseconds the cluster's time was ahead of that clock when the node last ran,
	// and TimeReached is the cluster's time at that point.
	Wall        func() clock.Real
	TimeAhead   int64
	TimeReached clock.Even
	// Members returns all nodes of the Raft group, whose clocks decide the cluster's time. Non-voters are included because nodes that stop
	// cleanly give up their votes. If it is nil, the voters are used.
	Members func() []string
	// Remedy, if not nil, may return more specific advice to the operator of a paused node than the usual one. It returns "" otherwise.
	Remedy  func() string
	Network Network
	Raft    Raft
	Events  Events
	Disk    Disk
	Links   Links
	// CatchUp returns when this node has applied everything that the leader has. A paused node waits for that before it resumes. May be
	// nil.
	CatchUp func(context.Context) error
	// Stored is the last entry of this node's Raft log, applied or not. May be nil.
	Stored func() uint64
	// Yield asks the node to suspend background work for the given time, because heartbeats are late. May be nil.
	Yield func(time.Duration)
	// RoundTrip is the measured round trip to a node. May be nil.
	RoundTrip func(node string) time.Duration
	Timing    Timing // zero: DefaultTiming
	Logger    *slog.Logger
}

// Detector is one node's failure detector. It also grants and holds leases. A lease is one node's promise to another not to take over that
// node's queues for a few seconds (docs/design/metadata.md, Never two masters). Its methods may be called from any goroutine.
type Detector struct {
	cfg       Config
	log       *slog.Logger
	work      chan func(context.Context) // tasks for Run to start in goroutines
	taskGroup sync.WaitGroup

	mu   rwlock.Mutex
	core *core      // the peers, the leases, and the evidence for verdicts
	time sharedTime // this node's reading of the cluster's shared time
	real realTime   // converts the shared time to Unix time
	// paused is why this node is paused; "" if it is not.
	paused string
	// deposed is the last incarnation for which Events.Deposed was called.
	deposed        uint64
	heard          chan struct{} // closed and replaced at each heartbeat
	applied        uint64        // the last index passed to Applied
	appliedChanged chan struct{} // closed and replaced at each call of Applied

	runningTasks sync.Map // keys of the running tasks: names, and incarnations that are being declared down

	// Only Run's goroutine uses these.
	resumption resumption    // the catch-up with the leader before a pause ends
	backoff    int           // ticks until another forced election or Links.BetterWithout may be tried
	diskWait   time.Duration // how long the cluster has waited for its disks in the present stall

	// These are results of the last tick. heartbeatsMuted stops this node's heartbeats, so that the node is declared down. keepMirrors
	// forbids its masters to drop mirrors, because the fault may be this node's or the whole cluster's. stalledAlone is how long its disk
	// has stalled while the disks of a majority work.
	heartbeatsMuted, keepMirrors atomic.Bool
	stalledAlone                 atomic.Int64
	diskStalls                   retry.StallTimer

	stalls stalls     // detects long suspensions of this process
	events sync.Mutex // one event at a time
}

// New makes a detector; Run starts it.
func New(cfg Config) *Detector {
	if cfg.Timing == (Timing{}) {
		cfg.Timing = DefaultTiming()
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.RoundTrip == nil {
		cfg.RoundTrip = func(string) time.Duration { return 0 }
	}
	if cfg.Members == nil {
		cfg.Members = func() []string { return cfg.Raft.Voters() }
	}
	core := newCore(cfg.Self, cfg.Incarnation, cfg.Timing, cfg.Clock())
	core.before = cfg.EndedIncarnation
	core.end(cfg.Self, cfg.EndedIncarnation)
	d := &Detector{cfg: cfg, log: cfg.Logger, core: core,
		work: make(chan func(context.Context), 64), heard: make(chan struct{}), appliedChanged: make(chan struct{})}
	d.stalls.lastTickAt.Store(int64(cfg.Clock()))
	d.guessTime()
	d.compareClocks(nil)
	return d
}

// Run sends heartbeats and makes verdicts until ctx ends, and then waits for the goroutines that it has started.
func (d *Detector) Run(ctx context.Context) {
	tick := time.NewTicker(d.cfg.Timing.Interval)
	defer tick.Stop()
	defer d.taskGroup.Wait()
	d.mu.Lock()
	d.core.wake(d.cfg.Clock()) // a slow start is no suspension
	d.mu.Unlock()
	d.sendHeartbeats()
	for {
		select {
		case <-ctx.Done():
			return
		case fn := <-d.work:
			d.taskGroup.Go(func() { fn(ctx) })
		case ok := <-d.resumption.caughtUp:
			d.resumption = (resumption{done: ok})
			if ok {
				d.tick()
			}
		case <-tick.C:
			d.tick()
		}
	}
}

// start runs fn on a goroutine that Run owns. If too many tasks are waiting, it drops fn and returns false; the next tick or report repeats
// the task.
func (d *Detector) start(fn func(context.Context)) bool {
	select {
	case d.work <- fn:
		return true
	default:
		return false
	}
}

// startOnce is start, unless the task of that name is under way.
func (d *Detector) startOnce(name string, fn func(context.Context)) {
	if !d.claimTask(name) {
		return
	}
	ok := d.start(func(ctx context.Context) {
		defer d.release(name)
		fn(ctx)
	})
	if !ok {
		d.release(name)
	}
}

// claimTask marks a task, which is a name or an incarnation, as under way. It returns false if the task was under way already.
func (d *Detector) claimTask(task any) bool {
	_, running := d.runningTasks.LoadOrStore(task, true)
	return !running
}

// release ends a claim.
func (d *Detector) release(task any) { d.runningTasks.Delete(task) }

// peerNames returns the names of all nodes that the detector has heard of, ascending.
func (d *Detector) peerNames() []string {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.Clone(d.core.sortedPeers)
}

// sendHeartbeats sends every known node a heartbeat.
func (d *Detector) sendHeartbeats() {
	for _, node := range d.peerNames() {
		d.send(node, false)
	}
}

// send sends a node one heartbeat, unless this node is mute (silent on purpose, so that it is declared down) or its disk has failed, or its
// state machine hangs. The hang may block the ticks too, so send asks for itself. With ask, the receiver answers at once.
func (d *Detector) send(node string, ask bool) {
	if d.heartbeatsMuted.Load() || d.cfg.Disk.Failure() != "" || d.cfg.Raft.Hangs() {
		return
	}
	leader, term := d.cfg.Raft.Leader()
	if leader == d.cfg.Self && !d.leaderHasTime() {
		leader = "" // the other nodes would adopt the time of a node that says it leads
	}
	applied := d.cfg.Raft.Applied()
	d.mu.Lock()
	now, wall := d.cfg.Clock(), d.cfg.Wall()
	h := d.core.composeHeartbeat(now, node, leader, term, applied, ask)
	d.mu.Unlock()
	h.Time, h.Wall = d.time.timeToSend(now), wall
	if h.Time == 0 {
		h.EstimatedTime = d.time.at(now)
	}
	d.cfg.Network.SendHeartbeat(node, h.encode())
}

// HandleHeartbeat takes a payload that another node's SendHeartbeat sent. One that cannot be read is dropped and logged.
func (d *Detector) HandleHeartbeat(from string, payload []byte) {
	h, err := decodeHeartbeat(payload)
	if err != nil {
		d.log.Warn("heartbeat dropped", "node", from, "error", err)
		return
	}
	// Raft here may still name a leader that has restarted, so the sender counts as leader only if its heartbeat says so too.
	leader, _ := d.cfg.Raft.Leader()
	d.mu.Lock()
	now := d.cfg.Clock()
	// A heartbeat may name the newest heartbeat of this node that its sender had heard. The time since that one was sent is then an upper
	// bound for the transit time. Otherwise timeWait, the longest delay that is allowed for, is assumed.
	sent, answers := d.core.answered(h)
	leads, ask := leader == from && h.Leader == from, false
	transit := timeWait
	if answers {
		transit = now - sent
	}
	// A heartbeat that may have been delayed must not set the shared time back, so its sender is asked for a prompt one instead.
	if (leads && answers || !d.time.has.Load()) && d.time.mayBeLate(now, h.Time, transit) {
		ask = d.time.ignoreDelayed(now, d.cfg.Timing.Interval)
	} else {
		d.time.adjustTo(now, h.Time, leads, transit <= timeTolerance)
	}
	reply := d.core.handleHeartbeat(now, from, h)
	d.wake()
	d.mu.Unlock()
	// The sender's disk has stalled. A test write shows whether this node's disk still works.
	if h.Report != nil && h.Report.Stalled {
		d.startTestWrite()
	}
	if reply || ask {
		d.send(from, ask)
	}
}

// wake wakes the goroutines that wait on d.heard for a heartbeat or other evidence. d.mu is held.
func (d *Detector) wake() {
	close(d.heard)
	d.heard = make(chan struct{})
}

// Apply takes the changes of a metadata command, in order; the node subscribes it to its store.
func (d *Detector) Apply(changes []state.Change) {
	for _, c := range changes {
		if c.Kind == state.NodeChanged {
			d.SetNode(c.Node)
		}
	}
}

// SetNodes takes the records of all nodes after a state.Reset. A peer that counts as up here and has no record any more was stopped and
// removed by commands that the snapshot has replaced, so it is taken as down.
func (d *Detector) SetNodes(nodes []*state.Node) {
	for _, n := range nodes {
		d.SetNode(n)
	}
	for _, name := range d.peerNames() {
		recorded := slices.ContainsFunc(nodes, func(n *state.Node) bool { return n.Name == name })
		if incarnation := d.upIncarnation(name); incarnation != 0 && !recorded && name != d.cfg.Self {
			d.SetNode(&state.Node{Name: name, Incarnation: incarnation, Status: state.NodeDown})
		}
	}
}

// SetNode takes a node's newest record. If the record says that this node's incarnation is down, Events.Deposed is called, once.
func (d *Detector) SetNode(n *state.Node) {
	d.mu.Lock()
	deposed := d.core.setNode(d.cfg.Clock(), n) && d.deposed != n.Incarnation
	if deposed {
		d.deposed = n.Incarnation
	}
	d.mu.Unlock()
	if deposed {
		d.log.Warn("this incarnation was declared down", "incarnation", n.Incarnation)
		d.events.Lock()
		defer d.events.Unlock()
		d.cfg.Events.Deposed(n.Incarnation)
	}
}

// Renew begins a new incarnation of this node: all leases of the old one are given up.
func (d *Detector) Renew(incarnation uint64) {
	d.mu.Lock()
	d.core.renew(incarnation)
	d.mu.Unlock()
	d.sendHeartbeats()
}

// HoldsLease reports whether this node holds an unexpired lease from an incarnation. A master on this node may act only while that is true for
// every member of its view, and must check it for each batch. It is always true for this node itself.
func (d *Detector) HoldsLease(node string, incarnation uint64) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.held(d.cfg.Clock(), state.NodeIncarnation{Node: node, Incarnation: incarnation})
}

// HeldUntil is the moment, by Config's clock, until which HoldsLease is true unless the lease is renewed; 0 if there is none. A caller
// that asks about several members reads the clock once.
func (d *Detector) HeldUntil(node string, incarnation uint64) time.Duration {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.heldUntil(state.NodeIncarnation{Node: node, Incarnation: incarnation})
}

// Now reads Config's clock, by which HeldUntil counts.
func (d *Detector) Now() time.Duration { return d.cfg.Clock() }

// OutstandingTo is how long a grant of this node to that incarnation still runs, 0 if none does.
func (d *Detector) OutstandingTo(node string, incarnation uint64) time.Duration {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.outstanding(d.cfg.Clock(), state.NodeIncarnation{Node: node, Incarnation: incarnation})
}

// OutstandingUnfenced returns the longest remaining time of any lease that this node has granted to an incarnation which was declared down
// without being fenced (proved dead). A promoted master asks each member of its view for this time, and waits it out before it acts. A
// member must have applied the command that promoted the master before it answers.
func (d *Detector) OutstandingUnfenced() time.Duration {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.outstandingUnfenced(d.cfg.Clock())
}

// PeerApplied is the newest metadata command that a node said it has applied; 0 if nothing was heard of it.
func (d *Detector) PeerApplied(node string) uint64 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if p := d.core.peers[node]; p != nil {
		return p.last.Applied
	}
	return 0
}

// Reachable says whether a node was heard within the last two heartbeat intervals.
func (d *Detector) Reachable(node string) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	p := d.core.peers[node]
	return node == d.cfg.Self || (p != nil && p.everHeard && d.cfg.Clock()-p.heard < 2*d.cfg.Timing.Interval)
}

// upIncarnation is the incarnation of a node that counts as up; 0 if none does.
func (d *Detector) upIncarnation(node string) uint64 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if n := d.core.nodes[node]; n != nil && n.Status.Up() {
		return n.Incarnation
	}
	return 0
}

// raftTimeout bounds a request to the metadata group. A distant voter may have to elect its leader first.
func (d *Detector) raftTimeout() time.Duration {
	var farthest time.Duration
	for _, voter := range d.cfg.Raft.Voters() {
		farthest = max(farthest, d.cfg.RoundTrip(voter))
	}
	return d.cfg.Timing.Unreachable + 6*farthest
}
