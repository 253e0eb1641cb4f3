package offline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/link"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// cluster is a cluster of one node, which answers what other nodes ask about membership.
type cluster struct {
	*brokertest.Metadata
	links   *link.Transport
	peer    raftstore.Peer
	members []raftstore.Member
}

func (c *cluster) Members() ([]raftstore.Member, error) { return c.members, nil }
func (c *cluster) JoinStatus() raftstore.JoinStatus {
	return raftstore.JoinStatus{JoinState: raftstore.Established, Cluster: "cluster of " + c.peer.Name}
}
func (c *cluster) Admit(_ context.Context, p raftstore.Peer) error {
	c.members = append(c.members, raftstore.Member{Peer: p})
	return nil
}
func (c *cluster) KnowsMember(_ context.Context, name string) (bool, error) {
	return slices.Contains(c.names(), name), nil
}
func (c *cluster) names() (names []string) {
	for _, m := range c.members {
		names = append(names, m.Name)
	}
	return names
}

func newCluster(t *testing.T, node string) *cluster {
	c := &cluster{Metadata: brokertest.NewMetadata(t), links: brokertest.NewLink(t, node)}
	c.peer = raftstore.Peer{Name: node, Addr: c.links.Addr().String()}
	c.members = []raftstore.Member{{Peer: c.peer, Voter: true}}
	data, err := datadir.Open(memfs.New(), time.Now, "/data", node)
	if err != nil {
		t.Fatal(err)
	}
	membership.New(membership.Config{
		Self: node, Log: slog.New(slog.DiscardHandler), Data: data, Links: c.links,
		Forget: func(_ context.Context, name string) error {
			c.members = slices.DeleteFunc(c.members, func(m raftstore.Member) bool { return m.Name == name })
			return nil
		},
	}).Open(c)
	c.links.Start()
	return c
}

// configOf is that of the node called a, with its data in files.
func configOf(files vfs.FS, dir string) Config {
	log := slog.New(slog.DiscardHandler)
	return Config{
		Node: "a", Address: "a:1", Files: files, DataDir: dir, Log: log,
		Links: link.Config{Addr: "127.0.0.1:0", Node: "a", Cookie: []byte(brokertest.Cookie), Log: log},
	}
}

// run starts a stopped node, which ends with the test.
func run(t *testing.T, cfg Config) *StoppedNode {
	t.Helper()
	s, err := Start(cfg, func(s *StoppedNode, conn net.Conn) { s.StartApp(); _ = conn.Close() })
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if _, err := s.Run(context.Background()); err != nil {
			t.Errorf("the stopped node ended with %v", err)
		}
	}()
	t.Cleanup(func() { s.Stop(); <-ended })
	return s
}

// A node joins a cluster, moves to another, and is reset; it leaves each cluster before it forgets its data.
func TestJoinAndReset(t *testing.T) {
	ctx := t.Context()
	b, c := newCluster(t, "b"), newCluster(t, "c")
	a := run(t, configOf(memfs.New(), "/data"))
	if err := a.Join(ctx, raftstore.Peer{Name: "a"}); !errors.Is(err, ErrItself) {
		t.Errorf("joins itself: %v", err)
	}
	var unreachable *UnreachableError
	if err := a.Join(ctx, raftstore.Peer{Name: "x", Addr: "127.0.0.1:1"}); !errors.As(err, &unreachable) || unreachable.Node != "x" {
		t.Errorf("joins nobody: %v", err)
	}
	if err := a.Join(ctx, b.peer); err != nil {
		t.Fatal(err)
	}
	if id := a.data.Identity(); !id.Joining || id.Cluster != "cluster of b" || !slices.Equal(b.names(), []string{"b", "a"}) {
		t.Errorf("joined b, whose members are %v: %+v", b.names(), id)
	}
	want := []datadir.Member{{Node: "b", Address: b.peer.Addr}, {Node: "a", Address: "a:1"}}
	if got, err := a.Members(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("knows %v, %v", got, err)
	}
	if err := a.Join(ctx, b.peer); !errors.Is(err, ErrAlreadyMember) {
		t.Errorf("joins b twice: %v", err)
	}
	if err := a.Join(ctx, c.peer); err != nil || !slices.Equal(b.names(), []string{"b"}) || !slices.Equal(c.names(), []string{"c", "a"}) {
		t.Errorf("moved to c: %v; members of b are %v, of c %v", err, b.names(), c.names())
	}
	if err := c.links.Close(); err != nil {
		t.Fatal(err)
	}
	if err := a.Reset(ctx, false); !errors.As(err, &unreachable) || a.data.Identity().Cluster != "cluster of c" {
		t.Errorf("reset without c: %v", err)
	}
	if err := a.Reset(ctx, true); err != nil || a.data.Identity().Cluster != "" {
		t.Errorf("forced reset: %v", err)
	}
	if members, err := a.Members(); len(members) > 0 || err != nil {
		t.Errorf("after the reset it knows %v, %v", members, err)
	}
}

// A tool can start the application; what is asked for first counts, and the data directory is free afterwards.
func TestRun(t *testing.T) {
	files := memfs.New()
	s, err := Start(configOf(files, "/data"), func(s *StoppedNode, conn net.Conn) { s.StartApp(); s.Stop(); _ = conn.Close() })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Start(configOf(files, "/data"), nil); !errors.Is(err, datadir.ErrInUse) {
		t.Errorf("started twice: %v", err)
	}
	conn, err := link.DialAuthenticated(t.Context(), s.links.Addr().String(), link.ProtoAdmin, []byte(brokertest.Cookie), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if start, err := s.Run(t.Context()); !start || err != nil {
		t.Errorf("start %v, %v", start, err)
	}
	s, err = Start(configOf(files, "/data"), nil)
	if err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if start, err := s.Run(ended); start || err != nil {
		t.Errorf("after the end of the process: start %v, %v", start, err)
	}
}

// Nobody is given up who may still have data, nor while those who are left are a majority.
func TestGivenUp(t *testing.T) {
	member := func(name string, voter bool) raftstore.Member {
		return raftstore.Member{Peer: raftstore.Peer{Name: name, Addr: name + ":1"}, Voter: voter}
	}
	three := []raftstore.Member{member("a", true), member("b", true), member("c", true)}
	five := append(slices.Clone(three), member("d", true), member("e", true))
	type answer struct {
		hasData bool
		err     error
	}
	for _, tc := range []struct {
		name    string
		members []raftstore.Member
		lost    string
		empty   bool
		answers map[string]answer // of members that answer
		gone    string
		refused string
	}{
		{"both others are lost", three, "b c", false, nil, "b c", ""},
		{"one is not named", three, "b", false, nil, "", "c is a member, too"},
		{"a second survivor runs", five, "c d e", false, map[string]answer{"b": {hasData: true}}, "", "stop b, save its messages"},
		{"a second survivor is stopped", five, "c d e", false, nil, "", "name it with --lost as well"},
		{"one is alive", three, "b c", false, map[string]answer{"c": {hasData: true}}, "", "c answers at c:1: start this node"},
		{"one is alive without its data", three, "b c", false, map[string]answer{"c": {}}, "b c", ""},
		{"one does not say", three, "b c", false, map[string]answer{"b": {err: errors.New("wrong cookie")}}, "", "does not say whether it has data: wrong cookie"},
		{"a majority is left", append(slices.Clone(three), member("d", false)), "d", false, nil, "", "b is a member, too"},
		{"only one without a vote is lost", []raftstore.Member{member("a", true), member("d", false)}, "d", false, nil, "", "1 of 1 votes are not lost"},
		{"a stranger is named", three, "b c x", false, nil, "", "x, which is not a member"},
		{"the survivor is named", three, "a b c", false, nil, "", "the node to be recovered"},
		{"nobody is lost", three[:1], "", false, nil, "", "1 of 1 votes are not lost"},
		{"a new cluster without one of its nodes", three, "c", true, map[string]answer{"b": {}}, "c", ""},
		{"a new cluster whose nodes all answer", three, "", true, map[string]answer{"b": {}, "c": {}}, "", "3 of 3 votes are not lost"},
	} {
		gone, err := membersToGiveUp("a", tc.members, strings.Fields(tc.lost), tc.empty, func(m raftstore.Member) (bool, bool, error) {
			a, answers := tc.answers[m.Name]
			return answers, a.hasData, a.err
		})
		var refused *RefusedError
		switch {
		case tc.refused == "" && (err != nil || strings.Join(gone, " ") != tc.gone):
			t.Errorf("%s: gave up %v, %v", tc.name, gone, err)
		case tc.refused != "" && (!errors.As(err, &refused) || !strings.Contains(err.Error(), tc.refused)):
			t.Errorf("%s: gave up %v, %v; want %q", tc.name, gone, err, tc.refused)
		}
	}
}

// A node whose peers never came begins a cluster of its own, and remembers whom it gave up; one that finds another's data does not.
func TestRecover(t *testing.T) {
	b := newCluster(t, "b")
	cfg := configOf(vfs.OS{}, t.TempDir())
	cfg.Peers = []config.Peer{{Node: "a", Address: "a:1"}, {Node: "b", Address: b.peer.Addr}}
	if _, err := Recover(t.Context(), cfg, []string{"b"}); err == nil || !strings.Contains(err.Error(), "b answers at") {
		t.Errorf("b is alive: %v", err)
	}
	cfg.Links.Cookie = []byte("another cookie, but as long")
	if _, err := Recover(t.Context(), cfg, []string{"b"}); err == nil || !strings.Contains(err.Error(), "name it with --cookie-file") {
		t.Errorf("b cannot be asked: %v", err)
	}
	if err := b.links.Close(); err != nil {
		t.Fatal(err)
	}
	if r, err := Recover(t.Context(), cfg, []string{"b"}); err != nil || !slices.Equal(r.Gone, []string{"b"}) || r.Queues != nil {
		t.Fatalf("gave up %+v, %v", r, err)
	}
	data, err := datadir.Open(cfg.Files, time.Now, cfg.DataDir, "a")
	if err != nil {
		t.Fatal(err)
	}
	defer data.Close()
	if id := data.Identity(); id.Cluster == "" || !slices.Equal(id.Shunned, []string{"b"}) {
		t.Errorf("remembers %+v", id)
	}
	members, err := raftstore.StoredMembers(cfg.DataDir+"/raft", "a", "a:1")
	if err != nil || len(members) != 1 || members[0].Name != "a" || !members[0].Voter {
		t.Errorf("members are %v, %v", members, err)
	}
}

// recover names the queues that have no copy left, and no others.
func TestQueuesThatAreGivenUp(t *testing.T) {
	m := brokertest.NewMetadata(t, "b", "c")
	m.SetPolicy("^all", `{"ha-mode":"all"}`)
	m.SetPolicy("^pair", `{"ha-mode":"nodes","ha-params":["b","c"]}`)
	m.Declare("all", "b", "c", brokertest.Self)
	m.Declare("pair", "b", "c")
	m.Declare("single", "c")
	m.Declare("here", brokertest.Self)
	m.Must(&state.DeclareQueue{Vhost: "/", Name: "exclusive", Exclusive: true, Node: "b", Owner: state.Owner{Node: "b", Incarnation: 1, Connection: 1}})
	var names []string
	var r RecoveryResult
	m.View(func(s *state.State) { r.classifyQueues(s, brokertest.Self, true) })
	for _, q := range r.Queues {
		names = append(names, q.Name)
	}
	if len(r.Incomplete)+r.Complete != 2 {
		t.Errorf("kept: %+v", r)
	}
	if !slices.Equal(names, []string{"pair", "single"}) {
		t.Errorf("given up: %v", names)
	}
}

// Only a durable copy that holds what was confirmed counts as complete, whatever the metadata call its master.
func TestCopiesThatAreNotComplete(t *testing.T) {
	m := brokertest.NewMetadata(t, "b")
	behind := m.Declare("behind", "b")
	m.SetPolicy("", `{"ha-mode":"all"}`)
	m.Declare("whole", "b", brokertest.Self)
	m.Must(&state.MirrorReady{Queue: behind.ID, Node: brokertest.Self, Incarnation: 1})
	m.Must(&state.DeclareQueue{Vhost: "/", Name: "transient", Node: brokertest.Self})
	m.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "b", Incarnation: 1, Reason: state.ReasonFailure}}})
	for wasUp, want := range map[bool]string{true: "[transient] [behind] 1", false: "[transient] [behind whole] 0"} {
		var r RecoveryResult
		m.View(func(s *state.State) { r.classifyQueues(s, brokertest.Self, wasUp) })
		if got := fmt.Sprint(namesOf(r.Queues), namesOf(r.Incomplete), r.Complete); got != want {
			t.Errorf("up before: %v; deleted, incomplete and complete are %s, want %s", wasUp, got, want)
		}
	}
}

// A node keeps its messages until one member, any one, has let it go.
func TestNothingIsWipedBeforeLeaving(t *testing.T) {
	files, b := memfs.New(), newCluster(t, "b")
	a := run(t, configOf(files, "/data"))
	away := datadir.Member{Node: "away", Address: "127.0.0.1:1"}
	if err := errors.Join(files.MkdirAll("/data/queues"), a.data.SetMembers([]datadir.Member{away})); err != nil {
		t.Fatal(err)
	}
	kept := func() bool { _, err := files.ReadDir("/data/queues"); return err == nil }
	for _, err := range []error{a.Join(t.Context(), b.peer), a.Reset(t.Context(), false)} {
		if !strings.Contains(fmt.Sprint(err), "node away cannot be reached") || !kept() {
			t.Errorf("%v; messages are kept: %v", err, kept())
		}
	}
	if err := a.data.SetMembers([]datadir.Member{away, {Node: "b", Address: b.peer.Addr}}); err != nil {
		t.Fatal(err)
	}
	if err := a.Reset(t.Context(), false); err != nil || kept() {
		t.Errorf("with a second member: %v; messages are kept: %v", err, kept())
	}
}

// A member that refuses the cookie is alive. Taking it for lost would make two clusters of one.
func TestRecoverWithTheWrongCookie(t *testing.T) {
	cfg := configOf(vfs.OS{}, t.TempDir())
	cfg.Links.Cookie = []byte("the cookie of somebody else")
	cfg.Peers = []config.Peer{{Node: "a", Address: "a:1"}, {Node: "b", Address: newCluster(t, "b").peer.Addr}}
	var refused *RefusedError
	if _, err := Recover(t.Context(), cfg, []string{"b"}); !errors.As(err, &refused) || !strings.Contains(err.Error(), "--cookie-file") {
		t.Errorf("got %v", err)
	}
}

// Only a membership that both sides know keeps a node from joining.
func TestJoinAfterOneSideForgot(t *testing.T) {
	b, a := newCluster(t, "b"), run(t, configOf(memfs.New(), "/data"))
	if err := a.Join(t.Context(), b.peer); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(a.Reset(t.Context(), true), a.Join(t.Context(), b.peer)); err != nil {
		t.Errorf("after force_reset: %v", err)
	}
	if err := errors.Join(membership.Leave(t.Context(), a.links, b.peer.Addr, "a"), a.Join(t.Context(), b.peer)); err != nil {
		t.Errorf("after forget_cluster_node: %v", err)
	}
}

// A start that finds its address taken leaves the data directory unlocked for the next.
func TestAddressInUse(t *testing.T) {
	cfg := configOf(vfs.OS{}, t.TempDir())
	taken := cfg
	taken.Links.Addr = newCluster(t, "b").peer.Addr
	if _, err := Start(taken, nil); err == nil {
		t.Fatal("started")
	}
	run(t, cfg)
}

// A node must remember whom it gave up before it founds a cluster without them: else they could return and form a second one.
func TestRecoverOnAFailingDisk(t *testing.T) {
	files := memfs.New()
	cfg := configOf(files, t.TempDir())
	cfg.Peers = []config.Peer{{Node: "a", Address: "a:1"}, {Node: "b", Address: "127.0.0.1:1"}}
	data, err := datadir.Open(files, time.Now, cfg.DataDir, "a")
	if err != nil {
		t.Fatal(err)
	}
	data.Close()
	files.Fault(func(op memfs.Op) error {
		if op.Kind == memfs.OpRename {
			return syscall.EIO
		}
		return nil
	})
	if _, err := Recover(t.Context(), cfg, []string{"b"}); !errors.Is(err, syscall.EIO) {
		t.Errorf("recovered: %v", err)
	}
	if members, err := raftstore.StoredMembers(cfg.DataDir+"/raft", "a", "a:1"); len(members) > 0 || err != nil {
		t.Errorf("founded a cluster of %v, %v", members, err)
	}
	files.Fault(nil)
	if r, err := Recover(t.Context(), cfg, []string{"b"}); err != nil || len(r.Gone) != 1 {
		t.Errorf("the second attempt: %+v, %v", r, err)
	}
	var refused *RefusedError
	if _, err := Recover(t.Context(), cfg, []string{"b"}); !errors.As(err, &refused) {
		t.Errorf("a third, after success: %v", err)
	}
}

// A quorum queue confirms nothing once its majority has left, so the member whose stop ended that has all messages.
func TestPreviewSaysWhichQueuesStayDown(t *testing.T) {
	self := brokertest.Self
	for first, want := range map[string]string{"c": "[classic] [] 1", self: "[classic quorum] [quorum] 0"} {
		m := brokertest.NewMetadata(t, "b", "c")
		m.SetPolicy("^classic", `{"ha-mode":"all"}`)
		m.Declare("classic", "b", "c", self)
		typed := []state.Argument{{Key: state.ArgQueueType, Type: "longstr", Text: "quorum"}}
		id := m.Must(&state.DeclareQueue{Vhost: "/", Name: "quorum", Durable: true, Node: "b", EquivalenceArgs: typed}).Queue
		m.Mirror(id, "c")
		m.Mirror(id, self)
		second := map[string]string{"c": self, self: "c"}[first]
		for _, node := range []string{first, second} {
			m.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: node, Incarnation: 1, Reason: state.ReasonShutdown}}})
		}
		var r RecoveryResult
		m.View(func(s *state.State) { r.classifyQueues(s, self, true) })
		if got := fmt.Sprint(namesOf(r.Incomplete), namesOf(r.Down), r.Complete); got != want {
			t.Errorf("%s stopped first; incomplete, down and complete are %s, want %s", first, got, want)
		}
	}
}

func namesOf(queues []*state.Queue) (all []string) {
	for _, q := range queues {
		all = append(all, q.Name)
	}
	return slices.Sorted(slices.Values(all))
}

func TestNodeThatHasLostItsMetadataIsNotRecovered(t *testing.T) {
	b := newCluster(t, "b")
	cfg := configOf(vfs.OS{}, t.TempDir())
	cfg.Peers = []config.Peer{{Node: "a", Address: "a:1"}, {Node: "b", Address: b.peer.Addr}}
	data, err := datadir.Open(cfg.Files, time.Now, cfg.DataDir, "a")
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(b.links.Close(), data.SetRecovered("its cluster", nil), data.SetProposedIncarnation(1))
	data.Close()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Recover(t.Context(), cfg, []string{"b"}); err == nil || !strings.Contains(err.Error(), "has lost the metadata") {
		t.Errorf("the recovery ends with %v", err)
	}
}
