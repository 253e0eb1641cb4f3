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
	"warren/dataplane/base/watchdog"
	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/broker/bridge/shovel"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/clients/quota"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/broker/cluster/liveness"
	"warren/dataplane/broker/cluster/maintenance"
	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/broker/cluster/proposer"
	"warren/dataplane/broker/cluster/removals"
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

// This file has the Node and its main loop, which runs one incarnation after the other.
//
// Several of its fields and tasks serve one mechanism (empty.go). A node that has lost its disk starts empty, and may form a cluster of its
// own. The members of its old cluster still try to connect to it. They are its callers, and they claim the node if their cluster still
// counts it as a member. A claimed node serves no clients, and returns to the old cluster if its own cluster is unused.

// NextAction says what the process should do after a node's Run has returned.
type NextAction uint8

// NextNothing starts nothing. NextStopped continues as the same node with its application stopped (see package offline). NextNode starts
// the node again.
const (
	NextNothing NextAction = iota
	NextStopped
	NextNode
)

// Node is one node of a cluster, with the parts that live as long as its process. Start makes it, and Run serves until it is told to stop.
// The node takes part in its cluster through a series of incarnations: a new one begins whenever the cluster has declared the node down.
type Node struct {
	// Proposer reads and changes the metadata for clients and operators.
	*proposer.Proposer
	// Maintenance takes nodes out of service.
	Maintenance *maintenance.Maintenance
	// Masters carries out operators' commands on queues, such as moving their masters.
	Masters *queueadmin.Masters
	// Salvage republishes the messages that this node's copies of queues had to quarantine.
	Salvage *quarantine.Salvager
	// Triage searches, moves and deletes messages for operators.
	Triage *messageadmin.Service
	// Clients lists and closes clients' connections on all nodes, and counts logins to this one.
	Clients *clients.Cluster
	// DroppedQoS0 counts the messages that MQTT's slow subscribers have lost.
	DroppedQoS0 atomic.Uint64
	// LastDroppedQoS0 is when the last of them was lost, in Unix milliseconds.
	LastDroppedQoS0 atomic.Int64
	// Accounts authenticates users.
	Accounts *accounts.Checker
	// Alarms tracks which nodes are short of memory or disk space.
	Alarms *alarms.Alarms
	// Quotas tracks which virtual hosts exceed their quotas.
	Quotas *quota.Watch
	// Events publishes this node's events to operators who watch them.
	Events *events.Stream
	// Removals records the purges and deletions that are made through this node.
	Removals *removals.Recorder
	// Traffic counts what this node's clients do with messages.
	Traffic *traffic.Registry

	cfg     Config
	machine machine.Machine
	log     *slog.Logger
	// wasUp says that an incarnation of this process has been up. A node that is down may miss that a user's logins were revoked, so it
	// invalidates all logins that it has granted. loginsEnded says that RefreshRights has done so since the node was last up.
	wasUp, loginsEnded atomic.Bool

	files  *vfs.WatchedFS  // the machine's file system
	anchor *vfs.AnchoredFS // the layer beneath files, which keeps hold of the data directory that was opened
	data   *datadir.Dir
	began  time.Time
	// transfers is the memory for messages that are on their way between brokers (shovels, federation links and adoptions), and for traces.
	transfers *amqpclient.Budget

	// linkChain is the certificate chain for links to other nodes. Like linkAuthorities, it is read only at the start.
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
	backups   snapshot.Sessions // the state of the backups and restores that are using this node
	probation probation         // delays the return of a node that is declared down repeatedly
	vitals    vitals.Meter
	floorWait floorWait // the wait for the feature flags that this release needs

	caughtUp           atomic.Bool                    // an incarnation has caught up with the metadata
	admitted           atomic.Bool                    // AdmitClients was called
	abandonsOwnCluster atomic.Bool                    // the node stops in order to return to its old cluster
	outgrownBy         atomic.Pointer[raftstore.Peer] // the real leader, if the node stops because its disk is from before its cluster grew
	next               atomic.Uint32                  // a NextAction
	startedShovels     shovel.StartedShovels          // which shovels with src-delete-after = queue-length have begun; outlasts incarnations
	stopAsked          chan struct{}                  // closed by Stop
	stopOnce           sync.Once

	// applyMu orders the changes of the metadata with the beginning and the end of incarnations.
	applyMu          sync.Mutex
	metadataFollower *incarnation                // the incarnation that receives the changes of the metadata
	current          atomic.Pointer[incarnation] // the same as metadataFollower, for readers that take no lock
	newest           atomic.Pointer[incarnation] // the newest incarnation, even while it is still starting

	pauseEnded atomic.Int64 // when the last pause ended, by the cluster's time

	pauseMu sync.Mutex
	paused  string // why this node serves no clients
}

// Stop asks the node to stop in good order, after which Run returns. It may be called from any goroutine, repeatedly.
func (n *Node) Stop() { n.stopOnce.Do(func() { close(n.stopAsked) }) }

// StopApp is Stop, after which NextAction is NextStopped.
func (n *Node) StopApp() {
	n.next.Store(uint32(NextStopped))
	n.Stop()
}

// stopReason says why Stop was called.
func (n *Node) stopReason() error {
	switch n.NextAction() {
	case NextStopped:
		return errors.New("an operator ran stop_app")
	case NextNode:
		return errors.New("it starts again by itself")
	}
	return errors.New("it was told to stop")
}

// NextAction returns what the process should do after Run has returned.
func (n *Node) NextAction() NextAction { return NextAction(n.next.Load()) }

// Run serves until ctx ends or Stop is called, and then stops in good order: masters are handed over, clients closed. It
// returns nil then, and the reason if the node had to stop by itself. Nothing of the node runs afterwards.
func (n *Node) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var background sync.WaitGroup
	// detecting outlasts ctx, so that the background tasks keep running while the node stops in good order.
	detecting, stopDetecting := context.WithCancel(context.Background())
	background.Go(func() { n.detector.Run(detecting) })
	background.Go(func() { n.members.Run(detecting) })
	// WatchCallers reports when an old cluster begins or ceases to claim this node.
	background.Go(func() { n.members.WatchCallers(detecting, func() { n.onClaimChanged(detecting) }) })
	background.Go(func() { n.data.FollowTime(detecting, n.detector.SharedTime, n.log) })
	// keepCalendar updates the calendar, which translates the cluster's steady time into real time (time.go).
	background.Go(func() { n.keepCalendar(detecting) })
	background.Go(func() { n.Alarms.Run(detecting) })
	background.Go(func() { n.Quotas.Run(detecting) })
	background.Go(func() { n.storage.RunProbes(detecting) })
	background.Go(func() { n.storage.RunTimings(detecting) })
	background.Go(func() { n.Traffic.Run(detecting) })
	background.Go(func() { n.maintainMeters(detecting) })
	background.Go(func() {
		select {
		case <-n.stopAsked:
			cancel(n.stopReason())
		case <-detecting.Done():
		}
	})
	// Await and AwaitClosing run their functions, but give up waiting if the disk or the state machine hangs.
	return watchdog.Await(ctx, n.whyStuck, func() error {
		err := n.runIncarnations(ctx, &background)
		stopDetecting()
		return errors.Join(err, n.storage.AwaitClosing(n.meta.Stalled, func() error {
			background.Wait()
			return n.closeAll()
		}))
	})
}

// runIncarnations runs one incarnation after the other. If one ends by itself, the next begins after a growing pause, so that a recurring fault
// does not keep the cluster busy with this node.
func (n *Node) runIncarnations(ctx context.Context, background *sync.WaitGroup) error {
	backoff := retry.Backoff{First: 100 * time.Millisecond, Max: 10 * time.Second}
	for again := false; ; again = true {
		inc := newIncarnation(n, again)
		n.newest.Store(inc)
		start := time.Now()
		err := inc.run(ctx)
		var unwelcome *membership.RejectedError
		switch {
		case ctx.Err() != nil:
			n.log.Info("node is stopping", "reason", context.Cause(ctx))
			return inc.end(ctx, err)
		case errors.Is(err, membership.ErrOutdated): // the data directory is older than the cluster's record, so the node starts again
			n.next.CompareAndSwap(uint32(NextNothing), uint32(NextNode))
			return inc.end(ctx, err)
		case errors.As(err, &unwelcome):
			return errors.Join(err, inc.end(ctx, err))
		}
		if errors.Is(err, errDeposed) {
			n.probation.noteDeclaredDown() // sets the length of the node's probation
		}
		level := slog.LevelWarn
		if errors.Is(err, errNumberTaken) { // the node's previous disk has used this incarnation's number
			level = slog.LevelInfo
		}
		n.log.Log(ctx, level, "incarnation ended; rejoining with a new one", "incarnation", inc.self.Incarnation, "reason", err)
		if diskwatch.IsDiskError(err) {
			n.storage.RecordFailure(err)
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
			n.renewWhenDiskWorks(ctx, err)
		})
		<-renewing.Done()
		if ctx.Err() != nil {
			return nil
		}
	}
}

// renewWhenDiskWorks prepares a new incarnation as soon as the disk works, unless ctx ends first. err is the reason why the last incarnation ended.
func (n *Node) renewWhenDiskWorks(ctx context.Context, err error) {
	if !diskwatch.IsDiskError(err) {
		err = n.renewIncarnation()
	}
	if err != nil {
		n.storage.Recover(ctx, err, func() int64 { return alarms.BodiesBytes(n.Alarms.MemoryLimit()) }, n.renewIncarnation)
	}
}

// renewIncarnation stores the number of the next incarnation, and passes it to the node's parts.
func (n *Node) renewIncarnation() error {
	if err := n.anchor.Check(); err != nil {
		return err
	}
	incarnation, err := n.data.NextIncarnation()
	if err != nil {
		return err
	}
	n.links.ReconnectAll()
	n.peers.Renew()
	n.detector.Renew(incarnation)
	n.members.Refresh()
	return nil
}

// closeAll closes the parts that have been opened, and records in the data directory if the store of messages was closed cleanly.
func (n *Node) closeAll() error {
	n.Removals.Flush()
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
	if leader := n.outgrownBy.Load(); leader != nil {
		errs = append(errs, n.giveUpOutgrownDisk(*leader))
	}
	if n.storage != nil {
		clean, err := n.storage.Close()
		if clean {
			err = n.data.SetCleanShutdown()
		}
		errs = append(errs, err)
	}
	// A claimed node deletes the cluster that it has formed alone, so that its next start joins the old cluster. The node keeps its own
	// cluster if clients have stored something there meanwhile.
	if n.abandonsOwnCluster.Load() && errors.Join(errs...) == nil && n.unused() {
		errs = append(errs, n.data.DeleteSoloCluster())
	}
	if n.data != nil {
		n.data.Close()
	}
	n.anchor.Unpin()
	return errors.Join(errs...)
}

// onMetadataApplied receives the changes of the metadata. It is called in the order of the Raft log and must not block.
func (n *Node) onMetadataApplied(index uint64, at time.Time, changes []state.Change) {
	n.applyMu.Lock()
	defer n.applyMu.Unlock()
	if n.cfg.Observe != nil {
		defer n.cfg.Observe(index, at, changes) // deferred, so that the observer does not delay a failover
	}
	reset := false
	for _, c := range changes {
		reset = reset || c.Kind == state.Reset
	}
	n.meta.View(func(s *state.State) {
		n.enableStoreFormats(s)
		n.detector.SetCalendar(s.Calendar())
		if reset {
			n.detector.SetNodes(s.Nodes())
		}
	})
	if n.metadataFollower == nil {
		// Between incarnations, and after recordOrderlyStop, this node already knows that its incarnation is down, so the detector is not told.
		changes = slices.DeleteFunc(slices.Clone(changes), func(c state.Change) bool {
			return c.Kind == state.NodeChanged && c.Node.Name == n.cfg.Node && !c.Node.Status.Up()
		})
	}
	n.detector.Apply(changes)
	n.detector.Applied(index)
	if n.metadataFollower != nil {
		n.metadataFollower.apply(changes)
	}
}

// Deposed implements detector.Events. It ends an incarnation that the cluster has declared down, after which the next incarnation begins.
func (n *Node) Deposed(incarnation uint64) {
	// The detector calls this either from onMetadataApplied, which holds applyMu, or from its own goroutines. So it only requests the end
	// of the incarnation, without waiting.
	if inc := n.current.Load(); inc != nil && inc.self.Incarnation == incarnation {
		inc.cancel(errDeposed)
	}
}

var errDeposed error = declaredDownError{}

// declaredDownError says that the cluster has declared this incarnation down. It wraps ErrNotUp, so that a call which it interrupts gets the
// same error code as the node's other clients.
type declaredDownError struct{}

func (declaredDownError) Error() string { return "this incarnation was declared down by the cluster" }
func (declaredDownError) Unwrap() error { return ErrNotUp }

// Pause implements detector.Events. The detector pauses a node that cannot serve safely, for example without a majority. The node's clients
// and its jobs (shovels, federation links and adoptions) then stop until the pause ends.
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
		inc.reassignJobs()
	}
}

// PauseReason returns why this node serves no clients at present, or "" if it is not paused.
func (n *Node) PauseReason() string {
	if n.Hangs() { // the detector may be blocked too
		return detector.Hangs
	}
	if why := n.members.ClaimConflict(); why != "" {
		return why
	}
	n.pauseMu.Lock()
	defer n.pauseMu.Unlock()
	return n.paused
}
