package broker

import (
	"context"
	"errors"
	"time"

	"warren/dataplane/base/logs/logcategory"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/clients/mqttsession"
	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/cluster/proposer"
	"warren/dataplane/broker/host/alarms"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/link"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/stream"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file has the configurations and adapters that connect the parts of an incarnation with each other. Each part declares what it needs
// as an interface or a function, and the adapters here pass those calls on to the other parts.

// consumerWindow returns how much may be in flight to one consumer without its client having read it.
func (n *Node) consumerWindow() protocol.Credit {
	limits := n.cfg.Flow.Queue.WithDefaults()
	return limits.ConsumerWindow()
}

// hostConfig returns the configuration of the queuehost.Host, which runs this node's copies of queues. again says that an earlier
// incarnation has run in this process. That incarnation ended without an orderly stop, so it counts as a crash.
func (inc *incarnation) hostConfig(again bool) queuehost.Config {
	n := inc.node
	return queuehost.Config{
		Log:  logcategory.Queue.Of(inc.log),
		Self: inc.self, Store: n.storage.Store(), Rings: n.host, Metadata: n.meta, Leases: n.detector, Clock: n.detector, Peers: n.links,
		Clients: queueClients{inc}, IsStopping: n.members.Leaving, Crashed: n.data.Crashed() || again, Fail: inc.cancel, Event: n.Events.Publish,
		PowerLost: n.data.Identity().PowerLost, GiveBack: n.Salvage.Wake, Orphaned: inc.removeOrphanedCopy, Removals: n.Removals,
		DeletionRecord:      n.keep,
		OutdatedBefore:      func() uint64 { return n.data.Identity().OutdatedBefore },
		BlockReason:         n.publisherBlock,
		ReplaceLeader:       n.replaceLeader(),
		Pools:               n.Alarms.Pools,
		IsBackpressured:     n.relay.IsBackpressured,
		HasLossyLinks:       n.detector.HasLossyLinks,
		LinksHealthyWithout: n.mayTakeMastersOf,
		KeepsMirrors:        n.detector.KeepsMirrors,
		Stalls:              n.detector.Stalls(),
		Deaths:              &n.Traffic.Deaths,
		RetainedLimit:       n.cfg.MQTT.RetainedLimit, RetainedBytes: n.cfg.MQTT.RetainedBytes,
		// MetadataStale is true if the metadata may have changed without this node's knowledge: while it is paused, or has not caught up
		// since it stalled.
		WillGrace: n.cfg.MQTT.WillGrace, MetadataStale: func() bool { return n.PauseReason() != "" || !inc.stall.confirmedUp() },
		PauseEnded:  func() clock.Even { return clock.Even(n.pauseEnded.Load()) },
		QueueLimits: n.cfg.Flow.Queue, MirrorLimits: n.cfg.Flow.Mirror, RingLimits: n.cfg.Flow.Ring, Defects: &n.Traffic.Defects,
		SecondDiskTimeouts: &n.Traffic.SecondDiskTimeouts,
		Lease:              n.cfg.Timing.Lease, RecoveryWait: n.cfg.Timing.RecoveryWait,
		ReplaceAfter: n.cfg.Timing.MirrorReplacementDelay, SyncBatch: n.cfg.SyncBatchSize, SyncMaxThroughput: n.cfg.SyncMaxThroughput,
		SyncThroughput: func() (throughput uint64) {
			n.meta.View(func(s *state.State) { throughput = s.SyncThroughput() })
			return throughput
		},
	}
}

// publisherBlock returns why the publishers of a virtual host are blocked, and since when. The reason is empty if they are not. If both a quota and
// an alarm block them, the older one is reported.
func (n *Node) publisherBlock(vhost string) (reason string, since time.Time) {
	reason, since = n.Quotas.Block(vhost)
	if alarm, raised := n.Alarms.BlockReason(); alarm != "" && (reason == "" || raised.Before(since)) {
		return alarm, raised
	}
	return reason, since
}

// queueClients is the clients' side of queues, as their copies on this node see it.
type queueClients struct{ inc *incarnation }

var _ queuehost.Clients = queueClients{}

// Send implements queuehost.Clients.
func (c queueClients) Send(queue backingqueue.ID, to protocol.NodeID, m protocol.Message) (room int64) {
	return c.inc.relay.ToProxy(to, queue, m)
}

// NoteConsumer implements queuehost.Clients.
func (c queueClients) NoteConsumer(ctx context.Context, q *state.Queue) error {
	return c.inc.sessions.NoteConsumer(ctx, q)
}

// Route implements deadletter.Targets.
func (c queueClients) Route(vhost string, m *message.Message, s *exchange.Scratch, each func(*state.Queue)) error {
	return c.inc.routes.Route(vhost, m, s, each)
}

// Queue implements deadletter.Targets.
func (c queueClients) Queue(vhost, name string) (*state.Queue, bool) {
	return c.inc.routes.Queue(vhost, name)
}

// QueueByID implements deadletter.Targets.
func (c queueClients) QueueByID(id backingqueue.ID) (q *state.Queue, exists bool) {
	c.inc.node.meta.View(func(s *state.State) { q, exists = s.QueueByID(uint64(id)) })
	return q, exists
}

// BindingTimes implements deadletter.Targets.
func (c queueClients) BindingTimes(vhost, queue string) routing.BindingTimes {
	return c.inc.routes.BindingTimes(vhost, queue)
}

// MayRelease implements deadletter.Targets.
func (c queueClients) MayRelease(vhost string, stored *message.Message) error {
	return mqttsession.MayRelease(c.inc.node.meta.View, vhost, stored)
}

// Publish implements deadletter.Targets.
func (c queueClients) Publish(target backingqueue.ID, letter backingqueue.OriginID, m message.Message, again, kept bool) {
	c.inc.proxies.PublishLetter(target, letter, m, again, kept)
}

// PublishMoved implements queuehost.Clients.
func (c queueClients) PublishMoved(target backingqueue.ID, all []origin.MovedMessage) {
	c.inc.proxies.PublishMoved(target, all)
}

// Confirm implements deadletter.Targets.
func (c queueClients) Confirm(target backingqueue.ID, letter backingqueue.OriginID) {
	c.inc.proxies.CloseLetter(target, letter)
}

// Forget implements deadletter.Targets.
func (c queueClients) Forget(target backingqueue.ID, letter backingqueue.OriginID) {
	c.inc.proxies.ForgetLetter(target, letter)
}

// proxyNode implements queueproxy.Node, the services that the proxies of queues need from their node.
type proxyNode struct{ inc *incarnation }

var _ queueproxy.Node = proxyNode{}

// Queue implements queueproxy.Node.
func (p proxyNode) Queue(id backingqueue.ID) (*state.Queue, bool) {
	return currentInc{p.inc.node}.queue(id)
}

// QueueExisted implements queueproxy.Node.
func (p proxyNode) QueueExisted(id backingqueue.ID) (had bool) {
	p.inc.node.meta.View(func(s *state.State) { had = s.HadQueue(uint64(id)) })
	return had
}

// Send implements queueproxy.Node.
func (p proxyNode) Send(to protocol.NodeID, id backingqueue.ID, m protocol.Message, more bool) (room int64) {
	return p.inc.relay.ToMaster(to, id, m, more)
}

// LetterAnswered implements queueproxy.Node.
func (p proxyNode) LetterAnswered(target backingqueue.ID, letter backingqueue.OriginID, code protocol.Code) {
	p.inc.queues.LetterAnswered(target, letter, code)
}

// inKeptVhost implements queueproxy.Config.InKeptVhost. It reports whether a queue was deleted together with a virtual host that can still
// be undeleted. Only the tombstone of a virtual host has Definitions.
func (n *Node) inKeptVhost(id backingqueue.ID) (kept bool) {
	n.meta.View(func(s *state.State) {
		t, ok := s.TombstoneOf(uint64(id))
		kept = ok && t.Definitions != nil
	})
	return kept
}

// sessionConfig returns the configuration of the service for clients' sessions.
func (inc *incarnation) sessionConfig() session.Config {
	cfg := inc.node.cfg
	return session.Config{
		Log: inc.log, Self: inc.self, Node: sessionNode{inc}, Routes: inc.routes, Queues: inc.proxies, ConsumerWindow: inc.node.consumerWindow().Count,
		Traffic: inc.node.Traffic, Peek: inc.peek, ReadStream: inc.readStream, AwaitsCopy: inc.awaitsCopy,
		Removals: inc.node.Removals, DeletionRecord: inc.node.keep, Count: inc.node.countMessages,
		MayHoldMessages: func(q *state.Queue) bool { return inc.queues.MayHoldMessages(q) },
		Tracer:          inc.firehosePublisher, Event: inc.node.Events.ClientEvent, EventVhost: cfg.EventExchangeVhost(),
		Declare: cfg.DeclareNode(), Pools: inc.node.Alarms.Pools, Pager: inc.node.Alarms.Pager, Stalls: inc.node.detector.Stalls(),
	}
}

func (inc *incarnation) readStream(ctx context.Context, q *state.Queue, start stream.Start, filter *stream.Filter) (session.StreamReader, error) {
	return inc.queues.Copies().ReadStream(ctx, q.ID, start, filter)
}

// peek reads the first messages of the queue in which an x-recent-history exchange keeps its recent messages, and returns them as if they
// were published now.
func (inc *incarnation) peek(ctx context.Context, q *state.Queue, count int) (out []message.Message, err error) {
	all, err := inc.node.Masters.ReadHistory(ctx, q, count)
	for _, p := range all {
		scan, _ := property.Scan(p.Properties) // the properties were checked when the message was published
		m := message.Message{
			Exchange: p.Exchange, RoutingKey: p.RoutingKey, Properties: p.Properties, Body: p.Body, Persistent: scan.DeliveryMode == 2, Priority: scan.Priority,
		}
		if ttl, err := property.ParseExpiration(scan.Expiration); err == nil && scan.Present&property.Expiration != 0 {
			m.Expiry = inc.node.detector.Time().Add(ttl)
		}
		out = append(out, m)
	}
	return out, err
}

// sessionNode implements session.Node, the services that clients' sessions need from their node.
type sessionNode struct{ inc *incarnation }

var _ session.Node = sessionNode{}

// View implements session.Node.
func (s sessionNode) View(f func(*state.State)) { s.inc.node.meta.View(f) }

// Propose implements session.Node.
func (s sessionNode) Propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	r, err := s.inc.node.proposeForUser(ctx, cmd)
	return r, toClientError(err)
}

// CatchUp implements session.Node.
func (s sessionNode) CatchUp(ctx context.Context) error { return s.requireUp(s.inc.node.CatchUp(ctx)) }

// Refresh implements session.Node.
func (s sessionNode) Refresh(ctx context.Context) error { return s.requireUp(s.inc.node.Refresh(ctx)) }

// requireUp passes on err, the result of catching up with the metadata, but returns ErrNotUp if the metadata now list this incarnation as down.
func (s sessionNode) requireUp(err error) error {
	if err == nil && !s.Up(s.inc.self) { // the incarnation is about to end
		return ErrNotUp
	}
	return err
}

// AwaitRoute implements session.Node.
func (s sessionNode) AwaitRoute(ctx context.Context, route state.Route) error {
	return toClientError(s.inc.node.AwaitRoute(ctx, route))
}

// toClientError converts the error that a change has not reached all nodes to CONNECTION_FORCED, after which client libraries reconnect. Other
// errors stay as they are.
func toClientError(err error) error {
	if lagging, ok := errors.AsType[*proposer.LaggingError](err); ok {
		return door.Errorf(door.ConnectionForced, "%s", lagging)
	}
	return err
}

// Backpressure implements session.Node.
func (s sessionNode) Backpressure() <-chan struct{} { return s.inc.node.storage.Store().Backpressure() }

// Up implements session.Node.
func (s sessionNode) Up(id protocol.NodeID) bool {
	return s.inc.node.peerUp(link.PeerID{Node: id.Name, Incarnation: id.Incarnation})
}

// SendReply implements session.Node.
func (s sessionNode) SendReply(to protocol.NodeID, m *message.Message) (ok bool, wait <-chan struct{}) {
	return s.inc.node.relay.SendReply(to.Name, m)
}

// AwaitsReplies implements session.Node.
func (s sessionNode) AwaitsReplies(ctx context.Context, node protocol.NodeID, name string) bool {
	return s.inc.node.relay.AwaitsReplies(ctx, node.Name, name)
}

// clientsConfig returns the configuration of the server for this node's clients.
func (inc *incarnation) clientsConfig() clients.Config {
	n := inc.node
	server := clients.AMQPConfig(n.cfg.Config)
	server.Logger = logcategory.Connection.Of(inc.log)
	server.Version = n.cfg.Version
	server.Memory = door.MemoryPlan{
		Incoming: n.Alarms.Pools.Incoming, Pager: n.Alarms.Pager, CheckHeadroom: n.Alarms.CheckHeadroom, Measure: n.Alarms.MeasureMemory,
	}
	server.Clock, server.Admit, server.QueueTimeout = n.detector, inc.cutoverGate.Admit, inc.sessions.ConsumerTimeout
	server.OnMissedHeartbeats = func(vhost, client string, silence time.Duration) {
		n.Events.Publish("connection.heartbeats.missed", "node", n.cfg.Node, "vhost", vhost, "client", client, "silence", silence.String())
	}
	server.Sockets = &n.Traffic.Sockets
	server.AwaitAwake = inc.stall.await
	server.CheckCertificate = n.listeners.CheckCertificate
	server.ClusterName = func() (name string) {
		n.meta.View(func(s *state.State) { name = s.ClusterName() })
		return name
	}
	server.Site = func() (site string) {
		n.meta.View(func(s *state.State) { site = s.OwnSite() })
		return site
	}
	server.WindowMessages, server.WindowBytes = int(n.consumerWindow().Count), n.consumerWindow().Bytes
	return clients.Config{
		Self: inc.self, Log: inc.log, AMQP: server, Listeners: n.listeners, Sessions: inc.sessions, Cluster: n.Clients, Node: clientNode{inc},
		Devices:  inc.devices,
		Accounts: n.Accounts, LoopbackUsers: n.cfg.LoopbackUsers, PrivateGuest: n.cfg.PrivateGuest, Go: inc.tasks.Go, Fail: inc.cancel,
		BlockedVHosts: n.Quotas.Blocked, Sealed: n.Sealed, Stalls: n.detector.Stalls(), LoopbackPassword: n.cfg.LoopbackPassword,
		// During a memory alarm of this node, its own shovels, federation links and adoptions are not blocked, because only their publishes
		// free the messages that they hold. A disk alarm blocks them too.
		ExemptJobs: func() bool { return n.shortOfMemory() && n.Alarms.All()&alarms.Disk == 0 },
	}
}

// newClients returns the service that asks all nodes about their clients.
func newClients(n *Node) *clients.Cluster {
	return &clients.Cluster{
		Self: n.cfg.Node, Links: n.links, Log: n.log, Nodes: currentInc{n}.upNodes,
		Reachable: func(node string) bool { return n.detector.Reachable(node) && !n.links.Silent(node) },
		Silent:    n.SilentNodes,
		Server: func() *clients.Server {
			if inc := n.current.Load(); inc != nil {
				return inc.clients
			}
			return nil
		},
	}
}

// upNodes returns the names of the nodes that are up.
func (p currentInc) upNodes() (names []string) {
	p.meta.View(func(s *state.State) {
		for _, node := range s.Nodes() {
			if node.Status.Up() {
				names = append(names, node.Name)
			}
		}
	})
	return names
}

// The reasons why a node has no listener for clients. The first is RabbitMQ's text.
const (
	maintenanceText = "Node was put into maintenance mode"
	witnessText     = "this node is a witness: it votes, carries no queues, and serves no clients"
)

// clientNode implements clients.Node, the services that the server for clients needs from its node.
type clientNode struct{ inc *incarnation }

var _ clients.Node = clientNode{}

// View implements clients.Node.
func (c clientNode) View(f func(*state.State)) { c.inc.node.meta.View(f) }

// ClosedReason implements clients.Node.
func (c clientNode) ClosedReason() string {
	n := c.inc.node
	switch why := n.PauseReason(); {
	case why != "":
		return "the node is paused: " + why
	case n.Maintenance.Active() && !c.inc.listenersResumed.Load():
		return maintenanceText
	case n.cfg.Witness:
		return witnessText
	case n.HoldsClients():
		return "the node is starting"
	}
	return ""
}

// Alarm implements clients.Node.
func (c clientNode) Alarm() string { return c.inc.node.Alarms.All().Reason() }

// Event implements clients.Node.
func (c clientNode) Event(name string, fields func() []any) {
	c.inc.node.Events.ClientEvent(name, fields)
}
