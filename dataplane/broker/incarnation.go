package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/logs/logcategory"
	"warren/dataplane/base/tasks"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/cutover"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/clients/firehose"
	"warren/dataplane/broker/clients/mqttsession"
	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/broker/host/diskwatch"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/broker/queues/relay"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/detector"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// incarnation is the state and the work of one incarnation of this node, from the time when it joins its cluster until it stops, or learns
// that the cluster has declared it down.
//
// Lock order: Node.applyMu, then the locks of queueproxy, then those of session.
type incarnation struct {
	node     *Node
	self     protocol.NodeID
	log      *slog.Logger
	queueLog *slog.Logger // for log lines that would repeat for each queue
	ctx      context.Context
	cancel   context.CancelCauseFunc
	tasks    tasks.Group
	stall    *stallGuard

	queues            *queuehost.Host   // this node's copies of queues
	proxies           *queueproxy.Table // proxies of all queues, for this node's clients and dead letters
	routes            *routing.Table
	sessions          *session.Service // serves the requests of this node's clients
	devices           *mqttsession.Service
	clients           *clients.Server
	cutoverGate       *cutover.Gate
	firehosePublisher *firehose.Publisher
	relay             relay.Endpoint // carries the queues' messages to and from other nodes

	jobs          *bridge.Runner
	assigning     sync.Mutex  // held by assignJobs
	assignmentDue atomic.Bool // a call of assignJobs has been started, and has yet to read the metadata

	loadedIndex atomic.Uint64 // the log index of the state that loadMetadata has read
	// listenersResumed says that an operator has resumed the listeners during the current maintenance.
	listenersResumed atomic.Bool
	// voteless says that the node has no vote in Raft yet. It may serve clients, but does not report itself ready, because an operator who
	// sees it ready may stop the next node.
	voteless atomic.Bool
}

var errSnapshotInstalled = errors.New("this node was so far behind that it was given a snapshot of the metadata")

// newIncarnation makes the next incarnation. again says that the previous one ended by itself, so its last records of deliveries may be
// missing.
func newIncarnation(n *Node, again bool) *incarnation {
	ctx, cancel := context.WithCancelCause(context.Background())
	inc := &incarnation{
		node: n, self: protocol.NodeID{Name: n.cfg.Node, Incarnation: n.data.Identity().Incarnation},
		log: n.log, queueLog: events.Summarised(logcategory.Mirroring.Of(n.log)), ctx: ctx, cancel: cancel,
	}
	inc.stall = &stallGuard{inc: inc}
	n.meta.LimitQueues(n.cfg.Replication.MaxQueues())
	n.meta.LimitSessions(n.cfg.MQTT.SessionLimit)
	inc.routes = routing.New(inc.log)
	inc.routes.Node, inc.routes.Now = inc.self.Name, n.Time
	host := inc.hostConfig(again)
	if n.cfg.Replication.KeepSlowMirrors {
		host.ReplaceLeader = nil // without it, no silent or slow mirror is dropped from its ring
	}
	inc.queues = queuehost.New(ctx, host)
	inc.proxies = queueproxy.New(ctx, queueproxy.Config{
		Self: inc.self, Node: proxyNode{inc}, Go: inc.tasks.Go, Backpressure: sessionNode{inc}.Backpressure, Pools: n.Alarms.Pools,
		Timeout: n.links.Timeout, Confirmed: n.vitals.Confirmed, Limits: n.cfg.Flow.Origin, InKeptVhost: n.inKeptVhost,
	})
	inc.firehosePublisher = firehose.New(inc.firehoseConfig())
	inc.sessions = session.New(inc.sessionConfig())
	inc.devices = mqttsession.New(ctx, inc.devicesConfig())
	inc.cutoverGate = cutover.New(inc.adoption)
	inc.cutoverGate.Network, inc.cutoverGate.Sealed = n.machine.Dial, n.Sealed
	inc.clients = clients.New(ctx, inc.clientsConfig())
	inc.jobs = bridge.NewRunner(inc.log)
	inc.relay = relay.Endpoint{
		Self: inc.self, Masters: inc.queues, Proxies: inc.proxies, Replies: inc.sessions, Relay: n.relay,
		Pools: n.Alarms.Pools, Resume: inc.queues.Resume,
	}
	return inc
}

// run takes part in the cluster. It returns nil when ctx ends, or the reason why the incarnation must end.
func (inc *incarnation) run(ctx context.Context) error {
	if err := inc.begin(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	inc.log.Info("node is up", "incarnation", inc.self.Incarnation)
	inc.queues.Start()
	inc.startPlacement(ctx)
	inc.tasks.Go(func() { inc.sessions.DeleteOrphans(inc.ctx) })
	inc.tasks.Go(inc.runFirehose)
	inc.tasks.Go(func() { inc.node.Salvage.Run(inc.ctx) })
	inc.tasks.Go(inc.devices.Run)
	if !inc.node.cfg.Witness {
		inc.tasks.Go(func() { inc.node.Accounts.Watch(inc.ctx) })
		inc.tasks.Go(func() { inc.sessions.ReplaceOwnQueues(inc.ctx) })
		inc.tasks.Go(inc.closeStrandedClients)
	}
	inc.voteless.Store(inc.node.meta.LacksVote())
	inc.tasks.Go(func() {
		inc.node.meta.AwaitVote(inc.ctx)
		inc.voteless.Store(false)
	})
	inc.node.Quotas.Recount(ctx) // learns which vhosts are over their quota before clients publish
	inc.clients.Start()
	inc.reassignJobs()
	return inc.wait(ctx)
}

// wait blocks until the node is to stop, which returns nil, or until the incarnation is cancelled or the disk fails.
func (inc *incarnation) wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-inc.ctx.Done():
		return context.Cause(inc.ctx)
	case err := <-inc.node.storage.Failed():
		return &diskwatch.DiskError{Err: err}
	}
}

// persistIncarnation notes on the disk that this incarnation is about to be up, both in the message store and in the data directory's
// identity.
func (inc *incarnation) persistIncarnation() error {
	n := inc.node
	n.storage.Store().Begin(inc.self.Incarnation, n.data.Identity().Up)
	var index uint64
	n.meta.View(func(s *state.State) { index = s.Index() })
	// NodeUp gives the node a vote. A node that may become leader after a power failure of all nodes must have stored its clock's offset by
	// then.
	err := errors.Join(n.data.SetTime(n.detector.SharedTime()), n.data.SetProposedIncarnation(inc.self.Incarnation), n.data.SetStoreIncarnation(n.storage.Store().RecordedIncarnation()),
		n.data.SetCaughtUp(index))
	if err != nil {
		return &diskwatch.DiskError{Err: err}
	}
	return nil
}

// begin starts following the metadata, and proposes NodeUp once this node has applied everything that was committed before (metadata.md,
// NodeUp).
func (inc *incarnation) begin(ctx context.Context) error {
	starting, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(inc.ctx, cancel)
	defer stop()
	n := inc.node
	// An incarnation must not reuse a number that the cluster knows from a previous disk of this node.
	if n.members.IncarnationTaken() {
		return errNumberTaken
	}
	if !n.members.MayVote() {
		inc.tasks.Go(inc.askBeforeVoting)
	}
	// The probation lasts until the links to the cluster are steady. reachFloor then catches up with the metadata, and waits until the
	// cluster is upgraded far enough for this version.
	n.serveProbation(starting)
	switch err := inc.reachFloor(starting); {
	case starting.Err() != nil:
		return interrupted(ctx, inc.ctx)
	case err != nil:
		return err
	}
	n.detector.LearnTime(starting)
	if starting.Err() != nil {
		return interrupted(ctx, inc.ctx)
	}
	if n.cfg.Witness {
		if err := n.members.CheckWitness(); err != nil {
			return err
		}
		inc.log.Info(witnessText)
	}
	if err := inc.endMaintenance(starting); starting.Err() != nil {
		return interrupted(ctx, inc.ctx)
	} else if err != nil {
		return err
	}
	if err := inc.persistIncarnation(); err != nil {
		return err
	}
	// Done outside loadMetadata, because it waits for the disk, and the metadata must not be blocked that long.
	for _, id := range inc.deleteDestroyed(inc.loadMetadata()) {
		inc.quarantineUnknownQueue(id)
	}
	amqp, amqps := n.listeners.Addresses()
	n.Accounts.ForgetApprovals() // a node that is down is not told whose logins were ended
	if n.wasUp.Load() {          // an earlier incarnation of this process may have admitted clients
		n.Accounts.EndAllLogins()
	}
	r, err := n.meta.Propose(starting, &state.NodeUp{
		Node: inc.self.Name, Incarnation: inc.self.Incarnation, EndedIncarnation: n.data.PreviousIncarnation(), Witness: n.cfg.Witness,
		Addresses: state.Addresses{
			AMQP: amqp, AMQPS: amqps, Internode: n.cfg.InternodeAddress(),
		},
		Versions: state.Versions{
			Software: n.cfg.Version, ProtocolMin: link.MinProtocol, ProtocolMax: link.MaxProtocol, Features: n.cfg.features(),
		},
	})
	switch {
	case starting.Err() != nil:
		return interrupted(ctx, inc.ctx)
	case err != nil:
		return fmt.Errorf("propose NodeUp: %w", err)
	}
	if err := r.Refusal(); errors.Is(err, state.ErrFeature) {
		return &membership.RejectedError{Text: fmt.Sprintf("this version is too old for the cluster: %v", err)}
	} else if err != nil {
		return fmt.Errorf("NodeUp of incarnation %d was refused: %w", inc.self.Incarnation, err)
	}
	n.wasUp.Store(true)
	n.loginsEnded.Store(false)
	n.updateCalendar(starting) // must precede the first message whose time needs the calendar
	return n.data.SetMember()
}

// askBeforeVoting lets the node take part in the metadata group, after it has asked another member whether its disk is the one that the
// cluster knows.
func (inc *incarnation) askBeforeVoting() {
	if err := inc.node.members.AskWhenCalled(inc.ctx); err != nil {
		inc.cancel(err)
		return
	}
	inc.node.meta.Release()
}

// interrupted returns the reason why a start was given up: nil if the node is stopping, and otherwise the cause of the incarnation's end.
func interrupted(node, incarnation context.Context) error {
	if node.Err() != nil {
		return nil
	}
	return context.Cause(incarnation)
}

// catchUpAttempt is how long the node waits for a leader before it asks the other members whether they know this node.
const catchUpAttempt = 3 * time.Second

// attemptsBeforeError is the number of attempts after which the node logs an error. Until then it is normal that the other members have not
// started.
const attemptsBeforeError = 5

// catchUp waits until this node has applied everything that was committed. It then checks that the cluster accepts this node and its disk.
func (inc *incarnation) catchUp(ctx context.Context) error {
	n := inc.node
	last := ""
	for attempts := 1; ; attempts++ {
		attempt, cancel := context.WithTimeout(ctx, n.links.Timeout(catchUpAttempt))
		err := n.meta.CatchUp(attempt)
		cancel()
		if err == nil {
			n.members.CaughtUp()
			if err := n.members.CheckMember(ctx); err != nil {
				return err
			}
			return n.members.CheckDisk(inc.self.Incarnation)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if text := err.Error(); text != last {
			inc.log.Info("waiting for a metadata leader", "reason", err)
			last = text
		}
		n.logUpgradeStep()
		if err := inc.askWhyLeaderless(ctx, attempts == attemptsBeforeError); err != nil {
			return err
		}
	}
}

// askWhyLeaderless asks the other members whether they have their data, and know this node. It returns an error if the cluster has
// forgotten this node, or was recovered without it. With complain, it also logs the lack of a majority. A call to a machine that is off
// hangs for many seconds, so the calls are cancelled as soon as a leader answers.
func (inc *incarnation) askWhyLeaderless(ctx context.Context, complain bool) error {
	n := inc.node
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	inc.tasks.Go(func() {
		if n.meta.CatchUp(ctx) == nil {
			cancel()
		}
	})
	n.members.LostMajority(ctx)
	if complain && ctx.Err() == nil && n.WaitReason() == "" && n.meta.JoinState() == raftstore.Established {
		inc.log.Error("node cannot start: it reaches no majority of its cluster", "voters", n.Voters(), "cure", detector.MajorityRemedy)
	}
	return n.members.CheckStillMember(ctx)
}

// loadMetadata reads the whole state of the metadata, and follows its changes from then on. It returns the queues that are on disk but not in the
// state.
func (inc *incarnation) loadMetadata() (unknown []backingqueue.ID) {
	n := inc.node
	// The parts read the metadata themselves while they take the state, so the read lock must not be held here.
	n.meta.ViewBetweenCommands(func(s *state.State) {
		n.applyMu.Lock()
		defer n.applyMu.Unlock()
		n.caughtUp.Store(true)
		n.metadataFollower = inc
		n.current.Store(inc)
		unknown = inc.applyInitialState(s)
		for _, p := range n.links.Connected() {
			inc.linkUp(protocol.NodeID{Name: p.ID.Node, Incarnation: p.ID.Incarnation})
		}
	})
	return unknown
}

// applyInitialState passes the state with which the incarnation begins to its parts. It returns the queues that are on disk but not in the state.
func (inc *incarnation) applyInitialState(s *state.State) (unknown []backingqueue.ID) {
	inc.loadedIndex.Store(s.Index())
	inc.routes.Reload(s)
	inc.queues.SetHolds(protected.Read(s))
	for _, node := range s.Nodes() {
		inc.nodeChanged(node)
	}
	known := map[backingqueue.ID]bool{}
	for _, q := range s.Queues() {
		known[backingqueue.ID(q.ID)] = true
		inc.queueChanged(q)
	}
	for _, t := range s.Tombstones() {
		for _, d := range t.Queues {
			if _, listed := d.Queue.Member(inc.self.Name); listed {
				known[backingqueue.ID(d.Queue.ID)] = true
				inc.queues.QueueKept(t, d.Queue.ID)
			}
		}
	}
	for _, id := range inc.node.storage.Store().IDs() {
		if !known[id] {
			unknown = append(unknown, id)
		}
	}
	return unknown
}

// apply handles the changes of one command. It is called in log order, under Node.applyMu.
func (inc *incarnation) apply(changes []state.Change) {
	changes = inc.queues.PrioritiseBusyQueues(changes)
	// deferred, so that logging does not delay a failover
	defer events.LogChanges(inc.queueLog, inc.self.Name, inc.node.meta.IsLeader, changes)
	defer events.LogPromotions(inc.queueLog, inc.self.Name, inc.whyHandedOver, changes)
	defer events.LogNodes(inc.log, inc.self.Name, changes)
	if i := slices.IndexFunc(changes, movesWholeVhost); i >= 0 {
		defer inc.routes.Suspend(changes[i].Vhost)()
	}
	for _, c := range changes {
		if c.Kind == state.Reset {
			// The leader has sent a snapshot, which may skip views that this node's rings never saw. A member that skips views cannot agree
			// with the others on the last messages of the senders that only those views had. So a new incarnation joins anew.
			inc.cancel(errSnapshotInstalled)
			return
		}
		inc.routes.Apply(c)
		inc.node.Events.Apply(c)
		if c.Kind == state.GlobalsChanged || c.Kind == state.ParametersChanged || c.Kind == state.VhostDeleted {
			inc.node.meta.View(func(s *state.State) { inc.queues.SetHolds(inc.queues.Holds().After(s, c)) })
		}
		if changesJobs(c) {
			inc.reassignJobs()
		}
		switch c.Kind {
		case state.NodeChanged:
			inc.nodeChanged(c.Node)
		case state.ParametersChanged:
			inc.tasks.Go(inc.cutoverGate.Follow)
		case state.GlobalsChanged:
			inc.tasks.Go(inc.closeClientsIfSealed)
		case state.NodeForgotten:
			inc.queues.NodeForgotten(c.OldNode.Name)
		case state.QueueCreated, state.QueueChanged:
			inc.queueChanged(c.Queue)
			inc.sessions.QueueChanged(c.Queue)
		case state.QueueDeleted:
			inc.queueDeleted(c)
		case state.DeletedQueueForgotten:
			inc.queues.DeletedQueueForgotten(backingqueue.ID(c.OldQueue.ID))
		case state.UsersChanged:
			inc.sessions.UsersChanged()
			if c.User != "" {
				inc.clients.UserDeleted(c.User)
			}
			inc.clients.PermissionsChanged()
		case state.BindingAdded:
			// A buffer is the internal queue of a shovel or federation link. Its consumers must be allowed to read the new source.
			if c.Binding.Kind == state.KindQueue && state.IsBuffer(c.Binding.Destination) {
				inc.clients.BufferBound(c.Vhost, c.Binding.Destination)
			}
		case state.SubscriptionRemoved:
			inc.devices.SubscriptionRemoved(c.Binding)
		case state.ExchangeDeleted:
			inc.node.Traffic.Forget(c.Exchange.Vhost, c.Exchange.Name)
		case state.VhostDeleted:
			inc.node.Traffic.ForgetVHost(c.Vhost)
			inc.clients.VhostDeleted(c.Vhost)
			inc.tasks.Go(inc.cutoverGate.Follow)
		}
	}
}

// movesWholeVhost reports whether a change puts a virtual host into a tombstone, or takes it out of one.
func movesWholeVhost(c state.Change) bool {
	return c.Tombstone != nil && (c.Kind == state.VhostDeleted || c.Kind == state.VhostCreated)
}

// whyHandedOver returns why a node that is up hands its masters over, or "" if the cause does not lie with the node.
func (inc *incarnation) whyHandedOver(node string) (why string) {
	inc.node.meta.View(func(s *state.State) {
		switch n, known := s.Node(node); {
		case known && inc.node.members.Leaving(node, n.Incarnation):
			why = "is stopping"
		case known && n.Draining:
			why = "is in maintenance"
		}
	})
	return why
}

// nodeChanged passes a node's new metadata to the copies of queues. A change of this node itself may also open or close its listeners.
func (inc *incarnation) nodeChanged(n *state.Node) {
	inc.queues.NodeChanged(n)
	if n.Name == inc.self.Name {
		if !n.Draining {
			inc.listenersResumed.Store(false)
		}
		inc.clients.Update()
	}
}

// queueChanged brings this node's copy and proxy of a queue in line with the queue's metadata.
func (inc *incarnation) queueChanged(q *state.Queue) {
	inc.queues.QueueChanged(q)
	inc.proxies.QueueChanged(q)
}

// queueDeleted ends this node's proxy of a deleted queue, and deletes or keeps its copy.
func (inc *incarnation) queueDeleted(c state.Change) {
	q := c.OldQueue
	inc.proxies.QueueDeleted(backingqueue.ID(q.ID))
	if c.Tombstone != nil {
		inc.queues.QueueKept(c.Tombstone, q.ID)
	} else {
		inc.queues.QueueDeleted(backingqueue.ID(q.ID))
	}
	inc.node.Traffic.Streams.Forget(q.Vhost, q.Name)
}

// linkUp and linkDown are called, in order, when a link to another node begins and ends.
func (inc *incarnation) linkUp(id protocol.NodeID) {
	inc.proxies.LinkUp(id)
	inc.queues.LinkUp(id)
}

func (inc *incarnation) linkDown(id protocol.NodeID) {
	inc.proxies.LinkDown(id)
	inc.queues.LinkDown(id)
}
