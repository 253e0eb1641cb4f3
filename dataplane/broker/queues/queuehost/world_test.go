package queuehost

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/gm/driver"
	"warren/dataplane/link"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// world is a cluster in one process, in virtual time (testing/synctest). Links, rings, stores, replicas, queue processes and the state of the
// metadata are the real ones; the network, the disks, the leases and the clients' channels are played.
type world struct {
	*brokertest.Metadata
	t         *testing.T
	net       brokertest.Network
	configure []func(*Config) // of the nodes that start from now on

	undeletions atomic.Uint64 // of the one queue that a test undeletes

	mu      sync.RWMutex
	nodes   []*node
	held    func(state.Command) bool // commands that are not committed at present
	release chan struct{}            // closed when held changes
	seen    []state.Command          // proposed by the nodes and executed
}

// node is one node of the world.
type node struct {
	w     *world
	id    protocol.NodeID
	disk  *disk
	links *link.Transport
	store *store.Store
	rings *driver.Host
	host  *Host
	end   context.CancelFunc
	fails chan error
	muted atomic.Bool // what the node sends for synchronisations is lost

	mu      sync.Mutex
	expired map[string]bool // leases that this node does not hold
	look    func() bool     // says at each look at a lease whether it is held; nil: expired does
	sent    func()          // called with each message to clients; may be nil
	full    bool            // the way to clients takes no more
	granted time.Time       // when the last lease ends that this node granted to a dead one
	leader  bool            // of the metadata
	closed  bool
	broken  bool // on purpose: it may fail to close
	queues  map[backingqueue.ID]*attachment
}

// disk is a node's disk, which may be slow or hang.
type disk struct {
	*memfs.FS
	syncTime atomic.Int64                  // a time.Duration
	hangs    atomic.Pointer[chan struct{}] // until it is closed
}

type file struct {
	vfs.File
	on *disk
}

func (d *disk) Create(path string) (vfs.File, error) {
	f, err := d.FS.Create(path)
	return &file{f, d}, err
}

func (d *disk) Open(path string) (vfs.File, error) {
	f, err := d.FS.Open(path)
	return &file{f, d}, err
}

func (f *file) Sync() error {
	if gate := f.on.hangs.Load(); gate != nil {
		<-*gate
	}
	time.Sleep(time.Duration(f.on.syncTime.Load()))
	return f.File.Sync()
}

// hang has the disk sync nothing until the function that it returns is called.
func (d *disk) hang() (heal func()) {
	gate := make(chan struct{})
	d.hangs.Store(&gate)
	return func() {
		d.hangs.Store(nil)
		close(gate)
	}
}

func newDisk() *disk { return &disk{FS: memfs.New()} }

// inWorld runs a test in a cluster of up to five nodes: rabbit@a, b, c, d and e.
func inWorld(t *testing.T, nodes int, test func(t *testing.T, w *world), configure ...func(*Config)) {
	brokertest.Run(t, func(t *testing.T) {
		names := []string{brokertest.Self, "b", "c", "d", "e"}[:nodes]
		w := &world{t: t, Metadata: brokertest.NewMetadata(t, names[1:]...), release: make(chan struct{}), configure: configure}
		w.Follow(func(_ uint64, changes []state.Change) {
			for _, n := range w.all() {
				for _, c := range changes {
					n.changed(c)
				}
			}
		})
		for _, name := range names {
			w.nodes = append(w.nodes, w.newNode(protocol.NodeID{Name: name, Incarnation: 1}, newDisk()))
		}
		w.connect()
		test(t, w)
	})
}

// all are the nodes at present.
func (w *world) all() []*node {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return slices.Clone(w.nodes)
}

// connect links all nodes that run.
func (w *world) connect() {
	w.t.Helper()
	var peers []link.Peer
	running := slices.DeleteFunc(w.all(), (*node).isClosed)
	for _, n := range running {
		peers = append(peers, link.Peer{Node: n.id.Name, Addr: n.links.Addr().String()})
	}
	for _, n := range running {
		n.links.SetPeers(peers)
	}
	w.until("all links are up", func() bool {
		return !slices.ContainsFunc(running, func(n *node) bool { return len(n.links.Connected()) < len(peers)-1 })
	})
}

func (n *node) isClosed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.closed
}

// restart kills the i-th node, unless that was done, and starts it again on its disk as a new incarnation.
func (w *world) restart(i int) *node {
	w.t.Helper()
	n := w.reopen(i)
	w.Must(&state.NodeUp{Node: n.id.Name, Incarnation: n.id.Incarnation, Versions: state.Versions{Features: state.SupportedFeatures()}})
	return n
}

// reopen is restart without its last step: the node follows the metadata, but is not up in the cluster.
func (w *world) reopen(i int) *node {
	w.t.Helper()
	old := w.all()[i]
	if !old.isClosed() {
		w.kill(old)
	}
	n := w.newNode(protocol.NodeID{Name: old.id.Name, Incarnation: old.id.Incarnation + 1}, old.disk)
	w.mu.Lock()
	w.nodes[i] = n
	w.mu.Unlock()
	w.connect()
	return n
}

// newNode starts a node, which knows the metadata as they are now.
func (w *world) newNode(id protocol.NodeID, disk *disk) *node {
	log := slog.New(slog.DiscardHandler)
	links, err := link.New(link.Config{
		Addr: id.Name, Node: id.Name, Cookie: []byte("the cookie of the tests"), Log: log, Listen: w.net.Listen, Dial: w.net.Dial,
		Hello: func() link.Hello { return link.Hello{Cluster: "c", Incarnation: id.Incarnation} },
	})
	w.must(err)
	n := &node{
		w: w, id: id, disk: disk, links: links, fails: make(chan error, 100),
		expired: map[string]bool{}, queues: map[backingqueue.ID]*attachment{},
	}
	n.store, err = store.Open(store.Options{Dir: "/data", FS: disk, Budget: 64 << 20, Log: log, OnFatal: func(err error) { n.fails <- err }})
	w.must(err)
	n.rings = driver.NewHost(links, driver.Config{Log: log})
	ctx, cancel := context.WithCancel(context.Background())
	n.end = cancel
	cfg := Config{
		Self: n.id, Log: log, Store: n.store, Rings: n.rings, Metadata: metadata{w, n}, Leases: n, Clock: clock.Standalone(time.Now), Peers: mutable{links, n}, Clients: n,
		IsStopping: func(string, uint64) bool { return false }, Fail: func(err error) { n.fails <- err },
		QueueLimits: queue.Limits{ConsumerCount: 100, ConsumerBytes: 1 << 20}, Lease: time.Second, RecoveryWait: time.Minute, ReplaceAfter: time.Minute,
		SyncBatch: 100, DeletionRecord: keepForAnHour,
	}
	for _, change := range w.configure {
		change(&cfg)
	}
	n.host = New(ctx, cfg)
	Server{Links: links, Leases: n, Log: log, Host: func() *Host { return n.host }}.Register()
	links.Watch(watcher{n})
	var known []state.Change
	w.View(func(s *state.State) {
		for _, r := range s.Nodes() {
			known = append(known, state.Change{Kind: state.NodeChanged, Node: r})
		}
		for _, r := range s.Queues() {
			known = append(known, state.Change{Kind: state.QueueChanged, Queue: r})
		}
	})
	for _, c := range known {
		n.changed(c)
	}
	links.Start()
	n.host.Start()
	w.t.Cleanup(func() { n.close() })
	return n
}

func (n *node) close() {
	n.mu.Lock()
	closed := n.closed
	n.closed = true
	n.mu.Unlock()
	if closed {
		return
	}
	err := n.host.Close(context.Background())
	n.end()
	n.host.Wait()
	n.rings.Close()
	err = errors.Join(err, n.links.Close(), n.store.Close())
	select {
	case failed := <-n.fails:
		err = errors.Join(err, failed)
	default:
	}
	if err != nil && !n.broken {
		n.w.t.Errorf("%s failed: %v", n.id.Name, err)
	}
}

// kill ends nodes at once; the others hear that they are down, and that their leases may still run.
func (w *world) kill(nodes ...*node) {
	w.t.Helper()
	var down state.NodesDown
	for _, n := range nodes {
		n.close()
		down.Nodes = append(down.Nodes, state.DownNode{Node: n.id.Name, Incarnation: n.id.Incarnation, Reason: state.ReasonFailure})
	}
	w.Must(&down)
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// until waits for a condition. It looks only when nothing goes on that needs no time.
func (w *world) until(what string, cond func() bool) {
	w.t.Helper()
	limit := time.Now().Add(5 * time.Minute)
	for synctest.Wait(); !cond(); synctest.Wait() {
		if time.Now().After(limit) {
			w.t.Fatalf("waited in vain until %s", what)
		}
		time.Sleep(time.Millisecond)
	}
}

func (n *node) changed(c state.Change) {
	if n.isClosed() {
		return
	}
	switch c.Kind {
	case state.NodeChanged:
		n.host.NodeChanged(c.Node)
	case state.QueueCreated, state.QueueChanged:
		n.host.QueueChanged(c.Queue)
		n.attachment(backingqueue.ID(c.Queue.ID)).assign(c.Queue)
	case state.QueueDeleted:
		id := backingqueue.ID(c.OldQueue.ID)
		n.attachment(id).do((*origin.Attachment).Delete)
		if c.Tombstone == nil {
			n.host.QueueDeleted(id)
			return
		}
		n.host.QueueKept(c.Tombstone, c.OldQueue.ID)
		n.set(func(n *node) { delete(n.queues, id) })
	case state.DeletedQueueForgotten:
		n.host.DeletedQueueForgotten(backingqueue.ID(c.OldQueue.ID))
	}
}

// holdBack has commands wait that held chooses; nil: none, and those that wait are executed.
func (w *world) holdBack(held func(state.Command) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.held = held
	close(w.release)
	w.release = make(chan struct{})
}

// metadata is a node's part in the metadata.
type metadata struct {
	*world
	n *node
}

// Propose implements Metadata.
func (m metadata) Propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	for w := m.world; ; {
		w.mu.RLock()
		held, release := w.held != nil && w.held(cmd), w.release
		w.mu.RUnlock()
		if !held {
			w.mu.Lock()
			w.seen = append(w.seen, cmd)
			w.mu.Unlock()
			return w.Metadata.Propose(ctx, cmd)
		}
		select {
		case <-release:
		case <-ctx.Done():
			return state.Result{}, ctx.Err()
		}
	}
}

// WaitApplied implements Leases.
func (n *node) WaitApplied(context.Context, uint64) error { return nil }

// IsLeader implements Metadata.
func (m metadata) IsLeader() bool {
	m.n.mu.Lock()
	defer m.n.mu.Unlock()
	return m.n.leader
}

// proposed counts the executed commands of a type.
func proposed[C state.Command](w *world) (count int) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, cmd := range w.seen {
		if _, ok := cmd.(C); ok {
			count++
		}
	}
	return count
}

// declare makes a durable queue whose master is on a node.
func (w *world) declare(n *node, name string) backingqueue.ID {
	w.t.Helper()
	return backingqueue.ID(w.Declare(name, n.id.Name).ID)
}

// record is a queue's record as it is now.
func (w *world) record(id backingqueue.ID) *state.Queue { return w.Queue(uint64(id)) }

// synced waits until a queue has that many synchronised members, and a master that acts.
func (w *world) synced(id backingqueue.ID, members int) {
	w.t.Helper()
	w.until(fmt.Sprintf("%d members are synchronised", members), func() bool {
		n := 0
		for _, m := range w.record(id).Members {
			if m.State == state.MemberUp && m.Synchronised {
				n++
			}
		}
		return n == members && w.isActingMaster(id) != nil
	})
}

// isActingMaster is the node whose copy is the queue's acting master, nil if there is none.
func (w *world) isActingMaster(id backingqueue.ID) *node {
	master := w.record(id).Master
	for _, n := range w.all() {
		if c := n.host.copy(id); n.id.Name == master && c != nil && c.master.Load() {
			return n
		}
	}
	return nil
}

// watcher tells a node's host and clients of the links.
type watcher struct{ n *node }

func (w watcher) LinkUp(p link.PeerID) {
	id := protocol.NodeID{Name: p.Node, Incarnation: p.Incarnation}
	w.n.host.LinkUp(id)
	w.n.each(func(core *origin.Attachment) { core.LinkUp(id) })
}

func (w watcher) LinkDown(p link.PeerID, _ link.Cause) {
	id := protocol.NodeID{Name: p.Node, Incarnation: p.Incarnation}
	w.n.host.LinkDown(id)
	w.n.each(func(core *origin.Attachment) { core.LinkDown(id) })
}

func (w watcher) LinkRoom(p link.PeerID, f link.Flow, _ int) {
	if f.Lane == LaneSync {
		w.n.host.SyncRoom(protocol.NodeID{Name: p.Node, Incarnation: p.Incarnation}, backingqueue.ID(f.Queue))
	}
}

// epoch is when the clock of the leases began.
var epoch = time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)

// Now, HeldUntil and OutstandingUnfenced implement Leases.
func (n *node) Now() time.Duration { return time.Since(epoch) }

func (n *node) HeldUntil(peer string, _ uint64) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.expired[peer] || n.look != nil && !n.look() {
		return 0
	}
	return n.Now() + time.Second
}

func (n *node) OutstandingUnfenced() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Until(n.granted)
}

// set changes what the test plays of a node.
func (n *node) set(change func(n *node)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(n)
}

// lease says whether this node holds a lease of another from now on.
func (n *node) lease(of *node, held bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.expired[of.id.Name] = !held
}

// mutable is a node's transport, which drops the frames of synchronisations while the node is muted.
type mutable struct {
	*link.Transport
	n *node
}

func (m mutable) Queue(to link.PeerID, f link.Flow, kind link.FrameKind, parts ...[]byte) (room int, err error) {
	if kind == FrameSync && m.n.muted.Load() {
		return 1, nil
	}
	return m.Transport.Queue(to, f, kind, parts...)
}
