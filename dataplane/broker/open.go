package broker

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/base/logs/logcategory"
	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/clients/mqttsession"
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
	"warren/dataplane/broker/queues/messageadmin/quarantine"
	"warren/dataplane/broker/queues/queueadmin"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/broker/queues/relay"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/gm/driver"
	"warren/dataplane/link"
	"warren/dataplane/storage/store"
	"warren/metadata/base/clock"
	"warren/metadata/detector"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// This file starts a node, and connects its parts to each other. The parts that are made here outlive the node's incarnations, and reach
// the current incarnation through currentInc. The anchor (vfs.AnchoredFS) records the identity of the data directory's entries at each Pin.
// Its Check then notices if an entry was removed or replaced while the node runs.

// open opens the parts of the node that last as long as its process, each after those that it needs.
func (n *Node) open() (err error) {
	messages := filepath.Join(n.cfg.DataDir, "queues")
	// A start has to write small files even if the disk is full. ReleaseReserve and UsingReserve give these writes some of the space that
	// the store has reserved.
	if err := store.ReleaseReserve(n.files, messages); err != nil {
		return err
	}
	if n.data, err = datadir.Open(store.UsingReserve(n.files, messages), n.machine.Now, n.cfg.DataDir, n.cfg.Node); err != nil {
		return err
	}
	if err := n.anchor.Pin("."); err != nil {
		return err
	}
	if err := n.checkStoreAndTakeNumber(messages); err != nil {
		return err
	}
	links, err := n.cfg.links()
	if err != nil {
		return err
	}
	if links.ServerTLS != nil {
		n.linkChain = links.ServerTLS.Certificates[0].Certificate
		n.linkAuthorities = links.ServerTLS.ClientCAs
	}
	links.Hello = n.hello
	links.NoDetours, links.OnReroute = n.cfg.Replication.DirectLinksOnly, n.rerouted
	links.RequiredFeature = state.FloorFeature
	links.OnRoundTrip = n.vitals.RecordRoundTrip
	links.OnLinkRequest = func(h link.Hello) { n.members.RecordCaller(h) }
	if n.links, err = link.New(links); err != nil {
		return err
	}
	if err := n.openStorage(messages); err != nil {
		return err
	}
	n.host = driver.NewHost(n.links, driver.Config{Log: logcategory.Mirroring.Of(n.cfg.Log)})
	n.members = membership.New(membership.Config{
		Self: n.cfg.Node, Address: n.cfg.InternodeAddress(), DataDir: n.cfg.DataDir, Log: n.log, Data: n.data, Links: n.links, Peers: n.cfg.Peers,
		RecoverCommand: n.cfg.RecoverCommand, ContactWait: n.cfg.oldClusterWait(), Renew: n.endIfNumberTaken,
		Forget: func(ctx context.Context, node string) error {
			if err := n.Maintenance.Forget(ctx, node); !errors.Is(err, maintenance.ErrNotMember) {
				return err
			}
			return nil
		},
	})
	if err := n.openMetadata(); err != nil {
		return err
	}
	if err := n.anchor.Pin(datadir.EssentialEntries()...); err != nil {
		return err
	}
	n.openParts()
	registerHandlers(n)
	n.links.Start()
	// A disk that was restored from an old copy lacks votes that the node has cast. So Raft is held back (raftstore's Config.Hold) until
	// the node has asked the members whether its disk is outdated. Release lets the node take part. If no member has answered yet,
	// askBeforeVoting asks later.
	if err := n.members.AskAboutDisk(); err != nil {
		return err
	}
	if n.members.MayVote() {
		n.meta.Release()
	}
	n.members.Connect()
	return nil
}

// openStorage opens the store of messages, the pools of memory, and the alarms that watch both.
func (n *Node) openStorage(messages string) error {
	flood := make(chan struct{}, 1) // the disk watch signals here to make the alarms check at once
	others := []string{n.cfg.DataDir, filepath.Join(n.cfg.DataDir, "raft")}
	pools, disk := alarms.NewPools(alarms.Bytes(n.cfg.MemoryLimit)), &spool{node: n}
	n.transfers = &amqpclient.Budget{Pool: pools.Transfers, Short: n.shortOfMemory, Spool: disk}
	opening := diskwatch.New(diskwatch.Config{
		Dir: messages, OtherDirs: others, Files: n.files, CheckDirs: n.anchor.Check, Log: n.log, OnPressure: nonBlockingSignal(flood),
		Pools: pools, JournalFileSize: n.cfg.JournalFileSize, OnCommit: n.vitals.DiskCommitted,
	})
	if err := opening.Open(alarms.BodiesBytes(alarms.Bytes(n.cfg.MemoryLimit))); err != nil {
		return err
	}
	n.storage = opening
	n.Alarms = alarms.New(alarms.Config{
		Machine: n.machine,
		Self:    n.cfg.Node, Log: n.log, Store: n.storage, Links: n.links, Up: n.peerUp, Memory: n.cfg.MemoryLimit, DiskFree: n.cfg.DiskFree,
		CheckNow: flood, Pools: pools, Spool: disk, Changed: currentInc{n}.updateClients, Event: n.Events.PublishShared,
	})
	n.backups.Pool, n.backups.Spool = pools.Backups, n.Alarms.Pager.Spool()
	return nil
}

// checkStoreAndTakeNumber checks that the store of messages is not older than the data directory's identity says, and takes the number of the
// process's first incarnation.
func (n *Node) checkStoreAndTakeNumber(messages string) error {
	id := n.data.Identity()
	if id.IsStoreRolledBack(store.LastRecordedIncarnation(n.files, messages)) {
		n.log.Warn(datadir.StoreRolledBackText, "path", messages)
		if err := n.data.SetStoreOutdated(); err != nil {
			return err
		}
	}
	if err := n.data.SetOldMetadataAside(); err != nil {
		return err
	}
	_, err := n.data.NextIncarnation()
	return err
}

// nonBlockingSignal returns a function that makes the alarms check at once, without blocking.
func nonBlockingSignal(alarms chan<- struct{}) func() {
	return func() {
		select {
		case alarms <- struct{}{}:
		default:
		}
	}
}

// openMetadata opens the metadata, and the failure detector, which need each other.
func (n *Node) openMetadata() (err error) {
	id := n.data.Identity()
	n.peers = liveness.New(liveness.Config{
		Self: n.cfg.Node, Incarnation: func() uint64 { return n.data.Identity().Incarnation }, Log: n.log, Links: n.links, Address: n.members.Address,
		Leaving: n.members.Leaving,
	})
	group := new(struct{ *raftstore.Store }) // a forward reference to the metadata, which are opened below
	n.detector = detector.New(detector.Config{
		Self: n.cfg.Node, Incarnation: id.Incarnation, EndedIncarnation: n.data.PreviousIncarnation(), Clock: n.machine.BootTime,
		Wall: func() clock.Real { return clock.RealOf(n.machine.Now()) }, TimeAhead: id.TimeAhead, TimeReached: id.TimeReached,
		Network: n.peers, Raft: group, Events: n, Timing: n.cfg.detectorTiming(), Logger: n.log,
		Disk: diskEvidence{n}, Yield: n.host.Yield, RoundTrip: n.links.RoundTrip,
		CatchUp: func(ctx context.Context) error { return group.CatchUp(ctx) }, Stored: func() uint64 { return group.LastLogIndex() },
		Links: linkEvidence{n}, Members: func() []string { return group.MemberNames() }, Remedy: n.UpgradeStep,
	})
	n.peers.Serve(n.detector)
	n.Traffic.Clock = n.detector
	init, err := n.cfg.initCluster()
	if err != nil {
		return err
	}
	cfg := raftstore.Config{
		Dir: filepath.Join(n.cfg.DataDir, "raft"), Self: n.cfg.Node, Addr: n.cfg.InternodeAddress(),
		Cluster: id.Cluster, HasChecksums: id.Identified, SetCluster: n.enterCluster,
		OnBootstrap: func() error { return n.data.SetProposedIncarnation(n.data.Identity().Incarnation) },
		Stream:      n.links.Stream(link.ProtoRaft), Peers: n.cfg.raftPeers(), JoinOnly: n.cfg.JoinOnly,
		Ask: n.members.QueryJoinState, Enter: n.members.Enter,
		Claim: n.members.Claim, AddressOf: n.members.AnnouncedAddress, Join: id.Joining, Hold: n.members.MustVerifyDisk(), ExcludedNodes: id.Shunned,
		IsTooOld: n.links.IsPeerTooOld,
		Forward: func(ctx context.Context, node string, request []byte) ([]byte, error) {
			return n.links.Call(ctx, node, callPropose, request)
		},
		Prober: n.detector, Clock: n.detector.Now, Init: init, Logger: logcategory.Raft.Of(n.log),
		RoundTrip: n.links.RoundTrip, Interval: n.detector.Interval, Committed: n.vitals.MetadataCommitted, RealTime: n.Now,
		OpenDisk: func(dir string, log hclog.Logger) (raftstore.Disk, error) {
			disk, err := n.machine.OpenMetadata(dir, log)
			if err != nil {
				return nil, err
			}
			disk = raftstore.GuardedDisk(disk, n.anchor.Check)
			return raftstore.RetryingDisk(disk, func() bool { return n.storage.Store().MakeRoom() }, n.log), nil
		},
		Stalled: n.storage.Stalled, StalledAlone: n.detector.StalledAlone,
		PeerApplied: n.detector.PeerApplied, OnHang: currentInc{n}.updateClients, Outgrown: n.leaveOutgrownCluster,
		Damaged: func(error) { // Restart the node: the next start finds the damage and repairs it.
			n.next.CompareAndSwap(uint32(NextNothing), uint32(NextNode))
			n.Stop()
		},
	}
	if n.cfg.Timing.FastFailover {
		cfg.HeartbeatTimeout = fastElection
	}
	if after := n.cfg.SnapshotAfter; after > 0 {
		// The interval of the check scales with the threshold, in the same proportion as the defaults that are measured.
		cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.SnapshotInterval = after, after/2, max(time.Second, time.Duration(after)*4*time.Millisecond)
	}
	if n.meta, err = openStore(cfg, n.data, n.log); err != nil {
		return err
	}
	group.Store = n.meta
	n.members.Open(n.meta)
	n.meta.Subscribe(n.onMetadataApplied)
	return nil
}

// openParts makes the parts that build on the links, the metadata and the store of messages.
func (n *Node) openParts() {
	here := currentInc{n}
	n.relay = relay.New(n.log, n.links, here.relay)
	n.Proposer = proposer.New(proposer.Config{
		Self: n.cfg.Node, Log: n.log, Metadata: guardQuotas(n.meta, n.cfg.Quotas), Links: n.links, Up: here.context,
		Nodes: peerProgress{n.detector, n.meta}, Stalls: n.detector.Stalls(),
		EnforceRevocations: func(ctx context.Context) error {
			if s := n.Clients.Server(); s != nil {
				return s.AwaitRevocations(ctx)
			}
			return nil
		},
	})
	n.Maintenance = &maintenance.Maintenance{Self: n.cfg.Node, Metadata: n.Proposer, Group: n.meta, Node: here, Disk: n.data}
	n.Masters = queueadmin.New(n.cfg.Node, logcategory.Mirroring.Of(n.log), n.Proposer,
		queuehost.Remote{Caller: n.links, Self: n.cfg.Node, Host: currentInc{n}.queues}, n, n.Alarms.Pools.Histories)
	n.Triage = newTriage(n)
	n.Salvage = quarantine.New(quarantine.Config{
		Self: n.cfg.Node, Log: n.log, Store: n.storage, Queue: here.queue, Present: here.salvage, Propose: n.Proposer.Propose,
		Blocked: func() bool { return n.Alarms.All() != 0 }, Room: n.Triage.Room,
		BlockedBesidesLocalDisk: n.Alarms.BesidesLocalDisk, CanSpareMemory: n.Alarms.CanSpareMemory, Peers: n.links,
	})
	n.Salvage.Register(n.links.HandleCall)
	n.links.CountAsProbes(queuehost.FrameProbe, queuehost.FrameEcho)
	queuehost.Server{Links: n.links, Leases: n.detector, Log: n.log, Host: here.queues}.Register()
	n.Quotas = quota.New(quota.Config{
		View: n.View, Nodes: here.upNodes, Ask: queuehost.Remote{Caller: n.links}.Usage, Changed: here.updateClients, Log: n.log,
	})
	n.Clients = newClients(n)
	n.Clients.Register()
	mqttsession.Register(n.links.HandleCall, n.Devices)
}

// Start opens everything that a node needs, and begins to take part in its cluster. An error is one line that says what could not be
// opened, and nothing is left running then. After membership.ErrOutdated the node has to be started again.
func Start(cfg Config) (*Node, error) {
	anchor := vfs.Anchor(cfg.machine().Files(), cfg.DataDir)
	n := &Node{
		cfg: cfg, machine: cfg.machine(), log: cfg.Log.With("node", cfg.Node), began: time.Now(),
		stopAsked: make(chan struct{}), anchor: anchor, files: vfs.Watch(anchor), Traffic: traffic.NewRegistry(),
	}
	n.Events = events.New(cfg.Node, n.Traffic)
	n.Removals = removals.NewRecorder(n.log, n.Now, cfg.Removed)
	if err := n.readCertificates(); err != nil {
		return nil, err
	}
	// The addresses are tested early, so that a node whose ports are taken does not join its cluster first.
	if err := n.listeners.CheckAddresses(); err != nil {
		return nil, err
	}
	if err := n.open(); err != nil {
		return nil, errors.Join(err, n.closeAll())
	}
	return n, nil
}

// readCertificates makes the parts that read files which the configuration names.
func (n *Node) readCertificates() error {
	var ofListeners, ofAccounts error
	n.listeners, ofListeners = clients.NewListeners(n.cfg.Config, n.machine, n.log)
	n.Accounts, ofAccounts = accounts.New(n.cfg.Auth, currentInc{n}.user, n.log)
	return errors.Join(ofListeners, ofAccounts)
}

// Check reads the certificates and keys as Start does. It opens no port and writes nothing.
func Check(cfg Config) error {
	n := &Node{cfg: cfg, machine: cfg.machine(), log: cfg.Log}
	_, err := cfg.links()
	return errors.Join(n.readCertificates(), err)
}
