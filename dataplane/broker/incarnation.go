package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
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

// incarnation is what a node does and holds from the time when it joins its cluster until it stops, or learns that the cluster has declared it
// down.
//
// Lock order: Node.applyMu, then those of queueproxy, then those of session.
type incarnation struct {
	node     *Node
	self     protocol.NodeID
	log      *slog.Logger
	queueLog *slog.Logger // for lines that come once for each queue
	ctx      context.Context
	cancel   context.CancelCauseFunc
	tasks    tasks.Group
	stall    *stallGuard

	queues   *queuehost.Host   // this node's copies
	proxies  *queueproxy.Table // of all queues, for this node's clients and dead letters
	routes   *routing.Table
	sessions *session.Service // what this node's clients ask for
	devices  *mqttsession.Service
	clients  *clients.Server
	gate     *cutover.Gate
	tap      *firehose.Publisher
	relay    relay.Local // to and from other nodes

	jobs      *bridge.Runner
	assigning sync.Mutex // held by assignJobs

	loaded atomic.Uint64 // changes up to this index are known from the state itself
	// reopened: an operator has resumed the listeners during the present maintenance.
	reopened atomic.Bool
	// voteless: the node may serve clients, but is not ready, because whoever sees it ready may stop the next one.
	voteless atomic.Bool
}

var errLeapt = errors.New("this node was so far behind that it was given a snapshot of the metadata")

// newIncarnation makes the next incarnation. again: the one before it ended by itself, and what it noted last of deliveries may be missing.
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
		host.ReplaceLeader = nil
	}
	inc.queues = queuehost.New(ctx, host)
	inc.proxies = queueproxy.New(ctx, queueproxy.Config{
		Self: inc.self, Node: proxyNode{inc}, Go: inc.tasks.Go, Calm: sessionNode{inc}.Calm, Pools: n.Alarms.Pools,
		Timeout: n.links.Timeout, Confirmed: n.vitals.Confirmed, Limits: n.cfg.Flow.Origin,
	})
	inc.tap = firehose.New(inc.tapConfig())
	inc.sessions = session.New(inc.sessionConfig())
	inc.devices = mqttsession.New(ctx, inc.devicesConfig())
	inc.gate = cutover.New(inc.adoption)
	inc.gate.Network, inc.gate.Sealed = n.machine.Dial, n.Sealed
	inc.clients = clients.New(ctx, inc.clientsConfig())
	inc.jobs = bridge.NewRunner(inc.log)
	inc.relay = relay.Local{
		Self: inc.self, Masters: inc.queues, Proxies: inc.proxies, Replies: inc.sessions, Relay: n.relay,
		Pools: n.Alarms.Pools, Resume: inc.queues.Resume,
	}
	return inc
}

// run takes part in the cluster until ctx ends (nil) or the incarnation must end (the reason).
func (inc *incarnation) run(ctx context.Context) error {
	if err := inc.begin(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	inc.log.Info("node is up", "incarnation", inc.self.Incarnation)
	inc.queues.Start()
	inc.startPlacement(ctx)
	inc.tasks.Go(func() { inc.sessions.DeleteOrphans(inc.ctx) })
	inc.tasks.Go(inc.runTap)
	inc.tasks.Go(func() { inc.node.Salvage.Run(inc.ctx) })
	inc.tasks.Go(inc.devices.Run)
	if !inc.node.cfg.Witness {
		inc.tasks.Go(func() { inc.node.Accounts.Watch(inc.ctx) })
		inc.tasks.Go(func() { inc.sessions.ReplaceOwnQueues(inc.ctx) })
		inc.tasks.Go(inc.closeStranded)
	}
	inc.voteless.Store(inc.node.meta.LacksVote())
	inc.tasks.Go(func() {
		inc.node.meta.AwaitVote(inc.ctx)
		inc.voteless.Store(false)
	})
	inc.node.Quotas.Recount(ctx)
	inc.clients.Start()
	inc.tasks.Go(inc.assignJobs)
	return inc.wait(ctx)
}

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

// storeBeginning notes on the disk that this incarnation is about to be up.
func (inc *incarnation) storeBeginning() error {
	n := inc.node
	n.storage.Store().Begin(inc.self.Incarnation, n.data.Identity().Up)
	var index uint64
	n.meta.View(func(s *state.State) { index = s.Index() })
	// With NodeUp comes a vote. A node that may lead after a power failure of all must know by then how wrong its clock is.
	err := errors.Join(n.data.SetTime(n.detector.SharedTime()), n.data.SetUp(inc.self.Incarnation), n.data.SetMessages(n.storage.Store().Begun()),
		n.data.SetCaughtUp(index))
	if err != nil {
		return &diskwatch.DiskError{Err: err}
	}
	return nil
}

// begin follows the metadata and proposes NodeUp once all that was committed before is applied here (metadata.md, NodeUp).
func (inc *incarnation) begin(ctx context.Context) error {
	starting, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(inc.ctx, cancel)
	defer stop()
	n := inc.node
	if n.members.NumberTaken() {
		return errNumberTaken
	}
	if !n.members.MayVote() {
		inc.tasks.Go(inc.askBeforeVoting)
	}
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
	if err := inc.storeBeginning(); err != nil {
		return err
	}
	for _, id := range inc.load() { // this waits for the disk, which the metadata must not
		inc.setAside(id)
	}
	amqp, amqps := n.listeners.Addresses()
	n.Accounts.ForgetApprovals() // a node that is down is not told whose logins were ended
	if n.wasUp.Load() {
		n.Accounts.EndAllLogins()
	}
	r, err := n.meta.Propose(starting, &state.NodeUp{
		Node: inc.self.Name, Incarnation: inc.self.Incarnation, Before: n.data.Before(), Witness: n.cfg.Witness,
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
		return &membership.UnwelcomeError{Text: fmt.Sprintf("this version is too old for the cluster: %v", err)}
	} else if err != nil {
		return fmt.Errorf("NodeUp of incarnation %d was refused: %w", inc.self.Incarnation, err)
	}
	n.wasUp.Store(true)
	n.absenceNoted.Store(false)
	n.updateCalendar(starting) // before a message needs its era
	return n.data.SetMember()
}

// askBeforeVoting lets the node take part in the metadata group once another member has been asked about its disk.
func (inc *incarnation) askBeforeVoting() {
	if err := inc.node.members.AskWhenCalled(inc.ctx); err != nil {
		inc.cancel(err)
		return
	}
	inc.node.meta.Release()
}

// interrupted is why a start was given up: nil because the node stops, else because the incarnation has ended.
func interrupted(node, incarnation context.Context) error {
	if node.Err() != nil {
		return nil
	}
	return context.Cause(incarnation)
}

// catchUpAttempt is for how long a leader is waited for before the other members are asked whether they know this node.
const catchUpAttempt = 3 * time.Second

// quietAttempts is for how many attempts it is ordinary that the other members have not started.
const quietAttempts = 5

// catchUp waits until all that was committed is applied here, and finds out whether the cluster wants this node as it is.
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
		if err := inc.askWhyLeaderless(ctx, attempts == quietAttempts); err != nil {
			return err
		}
	}
}

// askWhyLeaderless asks the other members whether they have their data, and know this node. A machine that is off leaves
// such questions open for many seconds, so they end when a leader answers.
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
	if complain && ctx.Err() == nil && n.Waiting() == "" && n.meta.Standing() == raftstore.Settled {
		inc.log.Error("node cannot start: it reaches no majority of its cluster", "voters", n.Voters(), "cure", detector.MajorityCure)
	}
	return n.members.Disowned(ctx)
}

// load takes the whole state and follows its changes from there on. unknown are the queues on disk that the state lacks.
func (inc *incarnation) load() (unknown []backingqueue.ID) {
	n := inc.node
	n.applyMu.Lock()
	defer n.applyMu.Unlock()
	n.caughtUp.Store(true)
	n.following = inc
	n.current.Store(inc)
	n.meta.View(func(s *state.State) { unknown = inc.takeOver(s) })
	for _, p := range n.links.Connected() {
		inc.linkUp(protocol.NodeID{Name: p.ID.Node, Incarnation: p.ID.Incarnation})
	}
	return unknown
}

// takeOver takes the state with which the incarnation begins.
func (inc *incarnation) takeOver(s *state.State) (unknown []backingqueue.ID) {
	inc.loaded.Store(s.Index())
	inc.routes.Reload(s)
	inc.queues.SetHolds(protected.Read(s))
	inc.queues.FollowFlags(s)
	for _, node := range s.Nodes() {
		inc.nodeChanged(node)
	}
	known := map[backingqueue.ID]bool{}
	for _, q := range s.Queues() {
		known[backingqueue.ID(q.ID)] = true
		inc.queueChanged(q)
	}
	for _, id := range inc.node.storage.Store().IDs() {
		if !known[id] {
			unknown = append(unknown, id)
		}
	}
	return unknown
}

// apply takes the changes of one command; called in log order under Node.applyMu.
func (inc *incarnation) apply(index uint64, changes []state.Change) {
	if index > inc.loaded.Load() {
		changes = inc.queues.BusyFirst(changes)
		defer events.LogChanges(inc.queueLog, inc.self.Name, inc.node.meta.IsLeader, changes) // a failover does not wait for it
		defer events.LogPromotions(inc.queueLog, inc.self.Name, inc.whyHandedOver, changes)
		defer events.LogNodes(inc.log, inc.self.Name, changes)
	}
	for _, c := range changes {
		if c.Kind == state.Reset {
			// A snapshot came from the leader: views may lie in it that the rings here never saw, and a member that leaps
			// over views cannot close the senders that only those had. A new incarnation joins anew.
			inc.cancel(errLeapt)
			return
		}
		if index <= inc.loaded.Load() {
			continue
		}
		inc.routes.Apply(c)
		inc.node.Events.Apply(c)
		if c.Kind == state.GlobalsChanged || c.Kind == state.ParametersChanged || c.Kind == state.VhostDeleted {
			inc.node.meta.View(func(s *state.State) { inc.queues.SetHolds(inc.queues.Holds().After(s, c)) })
		}
		if changesJobs(c) {
			inc.tasks.Go(inc.assignJobs)
		}
		switch c.Kind {
		case state.NodeChanged:
			inc.nodeChanged(c.Node)
		case state.ParametersChanged:
			inc.tasks.Go(inc.gate.Follow)
		case state.FeaturesChanged:
			inc.node.meta.View(inc.queues.FollowFlags)
		case state.GlobalsChanged:
			inc.tasks.Go(inc.obeySeal)
		case state.NodeForgotten:
			inc.queues.NodeForgotten(c.OldNode.Name)
		case state.QueueCreated, state.QueueChanged:
			inc.queueChanged(c.Queue)
			inc.sessions.QueueChanged(c.Queue)
		case state.QueueDeleted:
			inc.queueDeleted(backingqueue.ID(c.OldQueue.ID))
			inc.node.Traffic.Streams.Forget(c.OldQueue.Vhost, c.OldQueue.Name)
		case state.UsersChanged:
			inc.sessions.UsersChanged()
			if c.User != "" {
				inc.clients.UserDeleted(c.User)
			}
			inc.clients.PermissionsChanged()
		case state.BindingAdded:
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
			inc.tasks.Go(inc.gate.Follow)
		}
	}
}

// whyHandedOver says why a node that is up gives masters away, if the cause lies with the node.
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

func (inc *incarnation) nodeChanged(n *state.Node) {
	inc.queues.NodeChanged(n)
	if n.Name == inc.self.Name {
		if !n.Draining {
			inc.reopened.Store(false)
		}
		inc.clients.Update()
	}
}

// queueChanged brings this node's part in a queue in line with its record.
func (inc *incarnation) queueChanged(q *state.Queue) {
	inc.queues.QueueChanged(q)
	inc.proxies.QueueChanged(q)
}

func (inc *incarnation) queueDeleted(id backingqueue.ID) {
	inc.proxies.QueueDeleted(id)
	inc.queues.QueueDeleted(id)
}

// linkUp and linkDown are told of each peer link, in order.
func (inc *incarnation) linkUp(id protocol.NodeID) {
	inc.proxies.LinkUp(id)
	inc.queues.LinkUp(id)
}

func (inc *incarnation) linkDown(id protocol.NodeID) {
	inc.proxies.LinkDown(id)
	inc.queues.LinkDown(id)
}
