package membership

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/link"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// network connects nodes by their addresses.
type network struct {
	mu    sync.Mutex
	nodes map[string]*node // by address
}

// node is a node whose metadata group and links the test plays; questions cross a connection.
type node struct {
	*Members
	*brokertest.Metadata
	net      *network
	name     string
	group    []raftstore.Member
	standing raftstore.JoinState
	cluster  string // "": c1
	linked   map[string]bool
	peers    []link.Peer
	sent     []string
	left     []string // of whom it was asked that they leave
	serve    func(net.Conn)
	frames   map[link.FrameKind]func(link.PeerID, []byte)
	calls    map[string]link.CallHandler
}

// group is the metadata group of a node.
type group struct{ n *node }

func (g group) View(f func(*state.State))            { g.n.View(f) }
func (g group) Members() ([]raftstore.Member, error) { return g.n.group, nil }
func (g group) JoinStatus() raftstore.JoinStatus {
	return raftstore.JoinStatus{JoinState: g.n.standing, Cluster: cmp.Or(g.n.cluster, "c1")}
}
func (g group) Admit(_ context.Context, p raftstore.Peer) error {
	g.n.group = append(g.n.group, raftstore.Member{Peer: p})
	return nil
}
func (group) CatchUp(context.Context) error { return nil }

func (g group) KnowsMember(_ context.Context, name string) (bool, error) {
	return slices.ContainsFunc(g.n.group, func(m raftstore.Member) bool { return m.Name == name }), nil
}

// pipe is a net.Pipe that does not wait for a reader of nothing.
type pipe struct{ net.Conn }

func (p pipe) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return p.Conn.Write(b)
}

// links are a node's.
type links struct{ n *node }

func (l links) Dial(_ context.Context, addr string, _ link.Proto) (net.Conn, error) {
	l.n.net.mu.Lock()
	defer l.n.net.mu.Unlock()
	other := l.n.net.nodes[addr]
	if other == nil {
		return nil, errors.New("connection refused")
	}
	here, there := net.Pipe()
	go other.serve(pipe{there})
	return pipe{here}, nil
}
func (l links) SendTo(to link.PeerID, _ link.FrameKind, parts ...[]byte) error {
	l.n.sent = append(l.n.sent, to.Node+" "+string(slices.Concat(parts...)))
	return nil
}
func (l links) Call(_ context.Context, node, method string, _ []byte) ([]byte, error) {
	l.n.sent = append(l.n.sent, node+" "+method)
	return nil, nil
}
func (l links) Connected() (out []link.PeerInfo) {
	for name := range l.n.linked {
		out = append(out, link.PeerInfo{ID: link.PeerID{Node: name, Incarnation: 1}})
	}
	return out
}
func (l links) Peer(node string) (link.PeerInfo, bool) {
	l.n.net.mu.Lock()
	defer l.n.net.mu.Unlock()
	return link.PeerInfo{}, l.n.linked[node]
}
func (l links) SetPeers(p []link.Peer)                                       { l.n.peers = p }
func (l links) Handle(_ link.Proto, h func(net.Conn))                        { l.n.serve = h }
func (l links) HandleCall(method string, h link.CallHandler)                 { l.n.calls[method] = h }
func (l links) HandleFrame(kind link.FrameKind, h func(link.PeerID, []byte)) { l.n.frames[kind] = h }

// start starts a node called name, whose address is name:1, on a data directory.
func (w *network) start(t *testing.T, name string, files vfs.FS, peers ...config.Peer) *node {
	t.Helper()
	n := &node{
		Metadata: brokertest.NewMetadata(t, "b", "c"), net: w, name: name, standing: raftstore.Established, linked: map[string]bool{},
		frames: map[link.FrameKind]func(link.PeerID, []byte){}, calls: map[string]link.CallHandler{},
	}
	d, err := datadir.Open(files, time.Now, "/data", name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	n.Members = New(Config{
		Self: name, Address: name + ":1", DataDir: "/data", Log: slog.New(slog.DiscardHandler), Data: d, Links: links{n}, Peers: peers,
		Forget: func(_ context.Context, node string) error { n.left = append(n.left, node); return nil },
	})
	n.Open(group{n})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[name+":1"] = n
	return n
}

func member(name, addr string) raftstore.Member {
	return raftstore.Member{Peer: raftstore.Peer{Name: name, Addr: addr}, Voter: true}
}

func addresses(peers []link.Peer) (out []string) {
	for _, p := range peers {
		out = append(out, p.Node+"="+p.Addr)
	}
	return out
}

// Where the other nodes are: as configured until there is a cluster, then as its members say, above all each of itself.
func TestPeers(t *testing.T) {
	w := &network{nodes: map[string]*node{}}
	a := w.start(t, "a", memfs.New(), config.Peer{Node: "a", Address: "a:1"}, config.Peer{Node: "b", Address: "b:1"}, config.Peer{Node: "x", Address: "x:1"})
	expect := func(when string, want ...string) {
		t.Helper()
		if got := addresses(a.Peers()); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", when, got, want)
		}
	}
	try := func(node string) string {
		a.Connect()
		return a.Address(node)
	}
	expect("no cluster yet", "b=b:1", "x=x:1")
	a.group = []raftstore.Member{member("a", "a:1"), member("b", "b:1"), member("c", "c:1")}
	expect("in a cluster without x", "b=b:1", "c=c:1")
	a.Must(&state.NodeUp{Node: "c", Incarnation: 2, Addresses: state.Addresses{Internode: "c:3"}, Versions: state.Versions{Features: state.SupportedFeatures()}})
	if tried := []string{try("c"), try("c")}; !slices.Contains(tried, "c:1") || !slices.Contains(tried, "c:3") {
		t.Errorf("c is up with another address, and only %v are tried", tried)
	}
	a.group[2].Addr = "c:3"
	a.frames[FrameAddress](link.PeerID{Node: "b"}, []byte("b:2"))
	a.frames[FrameAddress](link.PeerID{Node: "c"}, []byte("nonsense"))
	a.linked["b"] = true
	expect("b has moved, and is linked", "b=b:2", "c=c:3")
	delete(a.linked, "b")
	first, second := try("b"), try("b")
	if tried := []string{first, second}; !slices.Contains(tried, "b:1") || !slices.Contains(tried, "b:2") {
		t.Errorf("b is not linked, and only %v are tried", tried)
	}
	if a.AnnouncedAddress("b") != "b:2" || a.AnnouncedAddress("c") != "" || a.Address("nobody") != "" {
		t.Errorf("told %q and %q", a.AnnouncedAddress("b"), a.AnnouncedAddress("c"))
	}
}

// Questions between nodes that are not linked.
func TestQuestions(t *testing.T) {
	w := &network{nodes: map[string]*node{}}
	a, b := w.start(t, "a", memfs.New()), w.start(t, "b", memfs.New())
	b.group = []raftstore.Member{member("b", "b:1")}
	ctx := t.Context()
	via := raftstore.Peer{Name: "b", Addr: "b:1"}
	if s, err := a.QueryJoinState(ctx, via); s.JoinState != raftstore.Established || s.Cluster != "c1" || err != nil {
		t.Errorf("standing %v, %v", s, err)
	}
	if known, err := AskIsMember(ctx, links{a}, "b:1", "a"); known || err != nil {
		t.Errorf("knows a before it enters: %v, %v", known, err)
	}
	if cluster, err := a.Enter(ctx, via); err != nil || cluster != "c1" || !slices.Equal(addresses(b.peers), []string{"a=a:1"}) {
		t.Errorf("entered: %v; b connects to %v", err, b.peers)
	}
	if known, err := AskIsMember(ctx, links{a}, "b:1", "a"); !known || err != nil {
		t.Errorf("knows a after it entered: %v, %v", known, err)
	}
	if err := Leave(ctx, links{a}, "b:1", "a"); err != nil || !slices.Equal(b.left, []string{"a"}) {
		t.Errorf("left: %v, %v", b.left, err)
	}
	if _, err := ask(ctx, links{a}, "b:1", question{Kind: "future"}); err == nil || !strings.Contains(err.Error(), `unknown membership request "future"`) {
		t.Errorf("a question of a later version: %v", err)
	}
	if _, err := AskIsMember(ctx, links{a}, "x:1", "a"); err == nil || !strings.Contains(err.Error(), "ask the node at x:1") {
		t.Errorf("nobody there: %v", err)
	}
}

// A node that has data says what to do when the majority of its cluster has none any more.
func TestLostMajority(t *testing.T) {
	w := &network{nodes: map[string]*node{}}
	a, b, c := w.start(t, "a", memfs.New()), w.start(t, "b", memfs.New()), w.start(t, "c", memfs.New())
	for _, name := range []string{"a", "b", "c"} {
		m := member(name, name+":1")
		m.Voter = true
		a.group = append(a.group, m)
	}
	a.group = append(a.group, raftstore.Member{Peer: raftstore.Peer{Name: "d", Addr: "c:1"}}) // without a vote
	b.standing = raftstore.Empty
	a.LostMajority(t.Context())
	if a.WaitReason() != "" {
		t.Errorf("one of three is empty: %s", a.WaitReason())
	}
	c.standing = raftstore.MetadataMissing
	a.LostMajority(t.Context())
	if !strings.Contains(a.WaitReason(), "--lost b --lost c") {
		t.Errorf("two of three have nothing: %q", a.WaitReason())
	}
	a.CaughtUp()
	if a.WaitReason() != "" {
		t.Errorf("caught up, and still waits: %s", a.WaitReason())
	}
	a.standing = raftstore.MetadataMissing
	a.LostMajority(t.Context())
	if a.WaitReason() != "" {
		t.Errorf("a node that has nothing itself: %s", a.WaitReason())
	}
}

// A node that its cluster has forgotten, or given up, learns it; one that nobody answers does not end.
func TestDisowned(t *testing.T) {
	w := &network{nodes: map[string]*node{}}
	files := memfs.New()
	a, b := w.start(t, "a", memfs.New()), w.start(t, "b", files)
	a.group = []raftstore.Member{member("a", "a:1"), member("b", "b:1"), member("c", "c:1")}
	b.group = a.group
	if err := a.CheckStillMember(t.Context()); err != nil {
		t.Errorf("b knows a: %v", err)
	}
	b.group = []raftstore.Member{member("b", "b:1")}
	var unwelcome *RejectedError
	if err := a.CheckStillMember(t.Context()); !errors.As(err, &unwelcome) || !strings.Contains(err.Error(), "it was forgotten there, or reset") {
		t.Errorf("b has forgotten a: %v", err)
	}
	b.excludedNodes = []string{"a"}
	if err := a.CheckStillMember(t.Context()); !errors.As(err, &unwelcome) || !strings.Contains(err.Error(), "was recovered without a") {
		t.Errorf("b was recovered without a: %v", err)
	}
	b.group = append(b.group, member("a", "a:1"))
	if err := a.CheckStillMember(t.Context()); err != nil {
		t.Errorf("b was recovered without a, and has let it in anew: %v", err)
	}
	b.group = b.group[:1]
	for _, waits := range []raftstore.JoinState{raftstore.Empty, raftstore.MetadataMissing} {
		a.standing = waits
		if err := a.CheckStillMember(t.Context()); err != nil {
			t.Errorf("a node that waits to be let in: %v", err)
		}
	}
	a.standing, b.excludedNodes, b.cluster = raftstore.Established, nil, "c2"
	if err := a.CheckStillMember(t.Context()); err != nil {
		t.Errorf("b is in another cluster, and knows nothing of a: %v", err)
	}
}

// A disk that is older than the node's last incarnation is found out by the others before the node votes, and by the metadata.
func TestOldDisk(t *testing.T) {
	w := &network{nodes: map[string]*node{}}
	files := memfs.New()
	d, err := datadir.Open(files, time.Now, "/data", "a")
	if err != nil {
		t.Fatal(err)
	}
	first, err := d.NextIncarnation()
	if err := errors.Join(err, d.SetProposedIncarnation(first), d.SetMembers([]datadir.Member{{Node: "a", Address: "a:1"}, {Node: "b", Address: "b:1"}, {Node: "c", Address: "c:1"}})); err != nil {
		t.Fatal(err)
	}
	d.Close()
	a, b := w.start(t, "a", files), w.start(t, "b", memfs.New())
	if !a.MustVerifyDisk() || b.MustVerifyDisk() {
		t.Errorf("holds back: a %v, which was up, b %v, which is new", a.MustVerifyDisk(), b.MustVerifyDisk())
	}
	if err := a.AskAboutDisk(); err != nil {
		t.Errorf("nobody knows anything newer: %v", err)
	}
	up := func(n *node, incarnation uint64) {
		n.Must(&state.NodeUp{Node: "a", Incarnation: incarnation, Versions: state.Versions{Features: state.SupportedFeatures()}})
	}
	up(b, first+5)
	var unwelcome *RejectedError
	if err := a.AskAboutDisk(); !errors.Is(err, ErrOutdated) || a.MayVote() || !a.cfg.Data.Identity().OldMetadata {
		t.Errorf("b knows a newer incarnation: %v", err)
	}
	if err := a.CheckDisk(first + 1); err != nil {
		t.Errorf("the metadata know nothing newer: %v", err)
	}
	up(a, first+9)
	if err := a.CheckDisk(first + 1); !errors.As(err, &unwelcome) {
		t.Errorf("the metadata know a newer incarnation, which is up: %v", err)
	}
	up(b, first+20)
	if err := b.CheckDisk(7); err != nil { // b's own record is another
		t.Errorf("%v", err)
	}
	b.excludedNodes = []string{"a"}
	if err := a.AskAboutDisk(); !errors.As(err, &unwelcome) || !strings.Contains(err.Error(), "was recovered without a") {
		t.Errorf("b was recovered without a: %v", err)
	}
}

// A node tells another what it knew of it before its own start, too, and passes over incarnations that its own name had elsewhere.
func TestNewestIncarnation(t *testing.T) {
	w := &network{nodes: map[string]*node{}}
	b := w.start(t, "b", memfs.New())
	if err := b.cfg.Data.SetMembers([]datadir.Member{{Node: "a", Incarnation: 1 << 40}, {Node: "c", Incarnation: 1 << 50}}); err != nil {
		t.Fatal(err)
	}
	if a, err := ask(t.Context(), links{b}, "b:1", question{Kind: askNewest, Node: "a"}); err != nil || a.Newest != 1<<40 {
		t.Errorf("newest incarnation %d, %v", a.Newest, err)
	}
	b.Must(&state.NodeUp{Node: "b", Incarnation: 1 << 41, Versions: state.Versions{Features: state.SupportedFeatures()}})
	if err := b.CheckDisk(1 << 41); err == nil || !strings.Contains(err.Error(), "is known already") {
		t.Errorf("an incarnation that another disk had: %v", err)
	}
	if next, err := b.cfg.Data.NextIncarnation(); err != nil || next != 1<<41+1 {
		t.Errorf("the next incarnation is %d, %v", next, err)
	}
}

// What is remembered of the members is on disk when they change, and when the node stops.
func TestRunRemembers(t *testing.T) {
	w := &network{nodes: map[string]*node{}}
	a := w.start(t, "a", memfs.New())
	a.group = []raftstore.Member{member("a", "a:1"), member("b", "b:1")}
	a.linked["b"] = true
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	a.Run(ctx)
	want := []datadir.Member{{Node: "a", Address: "a:1", Voter: true}, {Node: "b", Address: "b:1", Voter: true, Incarnation: 1}}
	if got, err := a.cfg.Data.Members(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("remembered %+v, %v; want %+v", got, err, want)
	}
	a.LinkUp(link.PeerID{Node: "b"})
	a.AnnounceStop()
	if want := []string{"b a:1", "b node.leaving"}; !slices.Equal(a.sent, want) {
		t.Errorf("told %q, want %q", a.sent, want)
	}
	if _, err := a.calls[callLeaving](t.Context(), link.PeerID{Node: "b", Incarnation: 4}, nil); err != nil || !a.Leaving("b", 4) || a.Leaving("b", 5) {
		t.Errorf("b/4 is leaving: %v", err)
	}
}

// Those who stay when this node stops are up, linked as the incarnation that is up, and do not stop themselves.
func TestStaying(t *testing.T) {
	w := &network{nodes: map[string]*node{}}
	a := w.start(t, "a", memfs.New())
	a.Must(&state.NodeUp{Node: "d", Incarnation: 1, Versions: state.Versions{Features: state.SupportedFeatures()}})
	a.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "d", Incarnation: 1}}})
	a.linked = map[string]bool{"b": true, "c": true, "d": true, "unknown": true}
	if got := a.StayingNodes(); !slices.Equal(got, []string{"b", "c"}) {
		t.Errorf("%v stay", got)
	}
	if _, err := a.calls[callLeaving](t.Context(), link.PeerID{Node: "b", Incarnation: 1}, nil); err != nil {
		t.Fatal(err)
	}
	a.Must(&state.NodeUp{Node: "c", Incarnation: 2, Versions: state.Versions{Features: state.SupportedFeatures()}})
	if got := a.StayingNodes(); len(got) > 0 {
		t.Errorf("b stops, and c is linked as an older incarnation, but %v stay", got)
	}
}

// What needs a majority is given up when there is none any more.
func TestWhileMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{nodes: map[string]*node{}}
		a := w.start(t, "a", memfs.New())
		a.group = []raftstore.Member{member("a", "a:1"), member("b", "b:1"), member("c", "c:1"), {Peer: raftstore.Peer{Name: "d"}}, {Peer: raftstore.Peer{Name: "e"}}}
		a.linked = map[string]bool{"b": true, "d": true, "e": true}
		err := a.WhileMajority(t.Context(), func(ctx context.Context) error {
			time.Sleep(time.Minute)
			return ctx.Err()
		})
		if err != nil {
			t.Errorf("with b: %v", err)
		}
		err = a.WhileMajority(t.Context(), func(ctx context.Context) error {
			w.mu.Lock()
			delete(a.linked, "b") // d and e, which are left, have no vote
			w.mu.Unlock()
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("without b: %v", err)
		}
	})
}

// A node that has copies of queues cannot become a witness.
func TestCheckWitness(t *testing.T) {
	w := &network{nodes: map[string]*node{}}
	b := w.start(t, "b", memfs.New())
	b.Declare("elsewhere", "c")
	if err := b.CheckWitness(); err != nil {
		t.Errorf("without queues: %v", err)
	}
	b.Declare("here", "b")
	var unwelcome *RejectedError
	if err := b.CheckWitness(); !errors.As(err, &unwelcome) || !strings.Contains(err.Error(), "b has copies of 1 queues") {
		t.Errorf("with a queue: %v", err)
	}
}

// A node that is linked is where it says; of others every address is tried in turn.
func TestChoose(t *testing.T) {
	book := addressBook{told: map[string]string{"a": "a:9"}}
	known := map[string][]string{"a": {"a:1", "a:2"}, "b": {"b:1", "b:2"}}
	choose := func(linked bool) string {
		book.next()
		return strings.Join(addresses(book.choose(known, func(string) bool { return linked })), " ")
	}
	for range 3 {
		if got := choose(true); got != "a=a:9 b=b:1" {
			t.Errorf("linked nodes are at %s", got)
		}
	}
	tried := map[string]bool{}
	for range 6 {
		tried[choose(false)] = true
	}
	if len(tried) != 6 { // three addresses of a, two of b
		t.Errorf("tried %v", tried)
	}
}

// A node that was let into a cluster by join_cluster has nothing that the others could contradict.
func TestJoiningNodeAsksNobody(t *testing.T) {
	files := memfs.New()
	d, err := datadir.Open(files, time.Now, "/data", "a")
	if err != nil {
		t.Fatal(err)
	}
	_, err = d.NextIncarnation()
	if err := errors.Join(err, d.SetJoining("c1")); err != nil {
		t.Fatal(err)
	}
	d.Close()
	if a := (&network{nodes: map[string]*node{}}).start(t, "a", files); a.MustVerifyDisk() {
		t.Error("it holds back")
	}
}
