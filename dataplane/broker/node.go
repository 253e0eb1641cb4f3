package broker

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/base/info/vitals"
	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/broker/bridge/shovel"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/clients/quota"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/broker/cluster/liveness"
	"warren/dataplane/broker/cluster/maintenance"
	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/broker/cluster/proposer"
	"warren/dataplane/broker/host/alarms"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/broker/host/diskwatch"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/broker/queues/messageadmin"
	"warren/dataplane/broker/queues/messageadmin/quarantine"
	"warren/dataplane/broker/queues/queueadmin"
	"warren/dataplane/broker/queues/relay"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/gm/driver"
	"warren/dataplane/link"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/retry"
	"warren/metadata/detector"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// Next is what the end of a node's Run is to be followed by.
type Next uint8

// Nothing, the same node with its application stopped (see package offline), or the node again.
const (
	NextNothing Next = iota
	NextStopped
	NextNode
)

// Node is one node. Start makes it, Run serves until it is told to stop.
type Node struct {
	// Proposer reads and changes the metadata for clients and operators.
	*proposer.Proposer
	// Maintenance takes nodes out of service.
	Maintenance *maintenance.Maintenance
	// Masters directs the masters of queues for operators.
	Masters *queueadmin.Masters
	// Salvage publishes again what copies of queues here had to set aside.
	Salvage *quarantine.Salvager
	// Triage searches, moves and deletes messages for operators.
	Triage *messageadmin.Service
	// Clients lists and closes clients' connections on all nodes, and counts logins to this one.
	Clients *clients.Cluster
	// DroppedQoS0 counts the messages that MQTT's slow subscribers have lost.
	DroppedQoS0 atomic.Uint64
	// LastDroppedQoS0 is when the last of them was lost, in Unix milliseconds.
	LastDroppedQoS0 atomic.Int64
	// Accounts says who logs in.
	Accounts *accounts.Checker
	// Alarms knows which nodes are short of memory or disk space.
	Alarms *alarms.Alarms
	// Quotas knows which virtual hosts hold more than they may.
	Quotas *quota.Watch
	// Events tells those who watch what happens on this node.
	Events *events.Stream
	// Traffic counts what this node's clients do with messages.
	Traffic *traffic.Register

	cfg     Config
	machine machine.Machine
	log     *slog.Logger
	// wasUp: an incarnation of this process has been up. absenceNoted: the logins of the last one have been ended.
	wasUp, absenceNoted atomic.Bool

	files  *vfs.Watched  // of the machine
	anchor *vfs.Anchored // beneath files; it holds the data directory that was opened
	data   *datadir.Dir
	began  time.Time
	// transfers is the memory for messages that shovels, links, adoptions and traces hold.
	transfers *amqpclient.Budget

	// linkChain is the certificate that links show. It is read only at the start, as linkAuthorities are.
	linkChain       [][]byte
	linkAuthorities *x509.CertPool

	links     *link.Transport
	meta      *raftstore.Store
	storage   *diskwatch.Storage
	host      *driver.Host
	detector  *detector.Detector
	peers     *liveness.Peers
	relay     *relay.Relay
	listeners *clients.Listeners
	members   *membership.Members
	backups   snapshot.Sessions
	probation probation
	vitals    vitals.Meter
	floorWait floorWait

	caughtUp  atomic.Bool
	admitted  atomic.Bool // AdmitClients was called
	abandoned atomic.Bool // the node stops in order to return to its old cluster
	next      atomic.Uint32
	positions shovel.Memory
	stopAsked chan struct{} // closed by Stop
	stopOnce  sync.Once

	// applyMu orders the metadata's changes and the beginning and end of incarnations.
	applyMu   sync.Mutex
	following *incarnation                // takes the changes
	current   atomic.Pointer[incarnation] // the same, for readers that do not wait
	newest    atomic.Pointer[incarnation] // also while it starts

	pauseEnded atomic.Int64 // by the cluster's time

	pauseMu sync.Mutex
	paused  string // why this node serves no clients
}

// Stop asks the node to stop in good order; Run returns when it has. It may be called from any goroutine, repeatedly.
func (n *Node) Stop() { n.stopOnce.Do(func() { close(n.stopAsked) }) }

// StopApp is Stop, after which Next is NextStopped.
func (n *Node) StopApp() {
	n.next.Store(uint32(NextStopped))
	n.Stop()
}

// stopReason says why Stop was called.
func (n *Node) stopReason() error {
	switch n.Next() {
	case NextStopped:
		return errors.New("an operator ran stop_app")
	case NextNode:
		return errors.New("it starts again by itself")
	}
	return errors.New("it was told to stop")
}

// Next is what Run's end is to be followed by.
func (n *Node) Next() Next { return Next(n.next.Load()) }

// Run serves until ctx ends or Stop is called, and then stops in good order: masters are handed over, clients closed. It
// returns nil then, and the reason if the node had to stop by itself. Nothing of the node runs afterwards.
func (n *Node) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var background sync.WaitGroup
	detecting, stopDetecting := context.WithCancel(context.Background())
	background.Go(func() { n.detector.Run(detecting) })
	background.Go(func() { n.members.Run(detecting) })
	background.Go(func() { n.members.WatchCallers(detecting, func() { n.claimChanged(detecting) }) })
	background.Go(func() { n.data.FollowTime(detecting, n.detector.SharedTime, n.log) })
	background.Go(func() { n.keepCalendar(detecting) })
	background.Go(func() { n.Alarms.Run(detecting) })
	background.Go(func() { n.Quotas.Run(detecting) })
	background.Go(func() { n.storage.RunProofs(detecting) })
	background.Go(func() { n.storage.RunTimings(detecting) })
	background.Go(func() { n.Traffic.Run(detecting) })
	background.Go(func() { n.tendMeters(detecting) })
	background.Go(func() {
		select {
		case <-n.stopAsked:
			cancel(n.stopReason())
		case <-detecting.Done():
		}
	})
	return n.storage.AwaitStop(ctx, func() error {
		err := n.incarnate(ctx, &background)
		stopDetecting()
		return errors.Join(err, n.storage.AwaitClosing(n.meta.Stalled, func() error {
			background.Wait()
			return n.closeAll()
		}))
	})
}

// incarnate runs one incarnation after the other. One that ended by itself is followed by the next after a pause that grows, so that a fault
// that comes back does not keep the cluster busy with this node.
func (n *Node) incarnate(ctx context.Context, background *sync.WaitGroup) error {
	backoff := retry.Backoff{First: 100 * time.Millisecond, Max: 10 * time.Second}
	for again := false; ; again = true {
		inc := newIncarnation(n, again)
		n.newest.Store(inc)
		start := time.Now()
		err := inc.run(ctx)
		var unwelcome *membership.UnwelcomeError
		switch {
		case ctx.Err() != nil:
			n.log.Info("node is stopping", "reason", context.Cause(ctx))
			return inc.end(ctx, err)
		case errors.Is(err, membership.ErrOutdated):
			n.next.CompareAndSwap(uint32(NextNothing), uint32(NextNode))
			return inc.end(ctx, err)
		case errors.As(err, &unwelcome):
			return errors.Join(err, inc.end(ctx, err))
		}
		if errors.Is(err, errDeposed) {
			n.probation.noteDeposed()
		}
		level := slog.LevelWarn
		if errors.Is(err, errNumberTaken) {
			level = slog.LevelInfo
		}
		n.log.Log(ctx, level, "incarnation ended; rejoining with a new one", "incarnation", inc.self.Incarnation, "reason", err)
		if diskwatch.IsDisk(err) {
			n.storage.Note(err)
		}
		if err := inc.end(ctx, err); err != nil {
			return err
		}
		if time.Since(start) > time.Minute {
			backoff.Reset()
		}
		if !backoff.Wait(ctx) {
			return nil
		}
		renewing, renewed := context.WithCancel(ctx)
		background.Go(func() { // a stop must not wait here for a disk that hangs
			defer renewed()
			n.renewAfter(ctx, err)
		})
		<-renewing.Done()
		if ctx.Err() != nil {
			return nil
		}
	}
}

// renewAfter takes a new incarnation as soon as the disk lets it, unless ctx ends. err has ended the last one.
func (n *Node) renewAfter(ctx context.Context, err error) {
	if !diskwatch.IsDisk(err) {
		err = n.renew()
	}
	if err != nil {
		n.storage.Recover(ctx, err, func() int64 { return alarms.BodiesBytes(n.Alarms.MemoryLimit()) }, n.renew)
	}
}

// renew takes a new incarnation.
func (n *Node) renew() error {
	if err := n.anchor.Check(); err != nil {
		return err
	}
	incarnation, err := n.data.NextIncarnation()
	if err != nil {
		return err
	}
	n.links.Rehello()
	n.peers.Renew()
	n.detector.Renew(incarnation)
	n.members.Refresh()
	return nil
}

func (n *Node) closeAll() error {
	var errs []error
	if n.host != nil {
		n.host.Close()
	}
	if n.meta != nil {
		errs = append(errs, n.meta.Close())
	}
	if n.peers != nil {
		n.peers.Close()
	}
	if n.links != nil {
		errs = append(errs, n.links.Close())
	}
	if n.storage != nil {
		clean, err := n.storage.Close()
		if clean {
			err = n.data.SetClosed()
		}
		errs = append(errs, err)
	}
	if n.abandoned.Load() && errors.Join(errs...) == nil && n.unused() {
		errs = append(errs, n.data.Abandon())
	}
	if n.data != nil {
		n.data.Close()
	}
	n.anchor.Release()
	return errors.Join(errs...)
}

// applied follows the metadata: it is called in the order of the Raft log and must not block.
func (n *Node) applied(index uint64, at time.Time, changes []state.Change) {
	n.applyMu.Lock()
	defer n.applyMu.Unlock()
	if n.cfg.Observe != nil {
		defer n.cfg.Observe(index, at, changes) // a failover does not wait for it
	}
	reset := false
	for _, c := range changes {
		reset = reset || c.Kind == state.Reset
	}
	n.meta.View(func(s *state.State) {
		n.followFlags(s)
		n.detector.SetCalendar(s.Calendar())
		if reset {
			n.detector.SetNodes(s.Nodes())
		}
	})
	if n.following == nil {
		// Between incarnations, and after announceEnd, it is no news to this node that its incarnation is down.
		changes = slices.DeleteFunc(slices.Clone(changes), func(c state.Change) bool {
			return c.Kind == state.NodeChanged && c.Node.Name == n.cfg.Node && !c.Node.Status.Up()
		})
	}
	n.detector.Apply(changes)
	n.detector.Applied(index)
	if n.following != nil {
		n.following.apply(index, changes)
	}
}

// Deposed implements detector.Events.
func (n *Node) Deposed(incarnation uint64) {
	// The detector calls while applyMu is held by applied, or from its own goroutines; the incarnation's end is asked for in
	// either case without waiting.
	if inc := n.current.Load(); inc != nil && inc.self.Incarnation == incarnation {
		inc.cancel(errDeposed)
	}
}

var errDeposed error = deposedError{}

// deposedError is a case of ErrNotUp, so that a call which it cuts short gets the same code as the node's other clients.
type deposedError struct{}

func (deposedError) Error() string { return "this incarnation was declared down by the cluster" }
func (deposedError) Unwrap() error { return ErrNotUp }

// Pause implements detector.Events.
func (n *Node) Pause(paused bool, why string) {
	n.pauseMu.Lock()
	if n.paused != "" && !paused {
		n.pauseEnded.Store(int64(n.Time()))
	}
	n.paused = ""
	if paused {
		n.paused = why
	}
	n.pauseMu.Unlock()
	if inc := n.current.Load(); inc != nil {
		inc.clients.Update()
		inc.tasks.Go(inc.assignJobs)
	}
}

// Paused says why this node serves no clients at present, or is empty.
func (n *Node) Paused() string {
	if why := n.members.Claimed(); why != "" {
		return why
	}
	n.pauseMu.Lock()
	defer n.pauseMu.Unlock()
	return n.paused
}
