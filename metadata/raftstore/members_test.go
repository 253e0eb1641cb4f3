package raftstore

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/metadata/state"
)

// askEachOther has the nodes of a test ask one another as real nodes do.
func (c *cluster) askEachOther() {
	c.tune = func(cfg *Config) {
		cfg.Ask = func(_ context.Context, p Peer) (JoinStatus, error) {
			c.mu.Lock()
			s := c.nodes[p.Name].store
			c.mu.Unlock()
			if s == nil {
				return JoinStatus{}, errCut
			}
			return s.JoinStatus(), nil
		}
		self := Peer{cfg.Self, cfg.Addr}
		cfg.Enter = func(ctx context.Context, via Peer) (string, error) {
			c.mu.Lock()
			s := c.nodes[via.Name].store
			c.mu.Unlock()
			if s == nil {
				return "", errCut
			}
			return s.Cluster(), s.Admit(ctx, self)
		}
	}
}

func (c *cluster) votes(at string) string { return strings.Join(c.at(at).Voters(), " ") }

func (c *cluster) goUp(name string, incarnation uint64) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	if err := c.at(name).CatchUp(ctx); err != nil {
		c.t.Fatal(err)
	}
	r, err := c.at(name).Propose(ctx, &state.NodeUp{Node: name, Incarnation: incarnation,
		Versions: state.Versions{Features: state.SupportedFeatures()}})
	if err != nil || r.Err != nil {
		c.t.Fatal(err, r.Err)
	}
}

// A peer that is told of a forming cluster without an id may choose another id as the first leader, which locks the third node out.
func TestBootstrapCannotEndInTheMiddleOfAnAnswer(t *testing.T) {
	c, ended := &clusterID{forming: true}, make(chan struct{})
	_, forming, _ := c.withLastIndex(func() uint64 {
		go func() {
			defer close(ended)
			c.setForming(false)
		}()
		select {
		case <-ended:
		case <-time.After(20 * time.Millisecond):
		}
		return 0
	})
	<-ended
	if !forming {
		t.Error("the answer has the log from before the end of the bootstrap, and the flag from after it")
	}
}

// Two nodes of three form nothing, since the third might have the data of a cluster; with it they do.
func TestFormsOnceAllAnswered(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.askEachOther()
	c.start("b", "a")
	for _, n := range []string{"a", "b"} {
		c.eventually(n+" says whom it waits for", func() bool { return strings.Contains(c.at(n).WaitReason(), "c did not answer") })
	}
	c.start("c")
	for i, n := range []string{"a", "b", "c"} {
		c.goUp(n, uint64(i+1))
	}
	c.eventually("three vote", func() bool { return c.votes("a") == "a b c" })
	c.sameEverywhere()
	for _, n := range []string{"a", "b", "c"} {
		if got := c.at(n).Cluster(); got != "id" || c.at(n).WaitReason() != "" || c.nodes[n].cluster != got {
			t.Errorf("%s is in cluster %q, stored %q, and waits for %q", n, got, c.nodes[n].cluster, c.at(n).WaitReason())
		}
	}
}

func TestSaysWhyItCannotForm(t *testing.T) {
	c := newCluster(t, "a", "b")
	c.peers[1].Addr = c.peers[0].Addr
	c.start("a")
	c.eventually("a names the cause", func() bool { return strings.Contains(c.at("a").WaitReason(), "duplicate address") })
}

// A node whose list of peers differs takes no part in the beginning, or it would form another group with the same id. It is let in
// afterwards.
func TestListsMustBeTheSame(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.askEachOther()
	ask := c.tune
	c.tune = func(cfg *Config) {
		ask(cfg)
		if cfg.Self == "b" {
			cfg.Peers = c.peers[:2]
		}
	}
	c.start("a", "b", "c")
	for i, n := range []string{"a", "b", "c"} {
		c.goUp(n, uint64(i+1))
	}
	c.eventually("three vote", func() bool { return c.votes("b") == "a b c" })
	c.sameEverywhere()
}

// A node that is only to join begins no cluster with an empty peer, although it is the first by name and would draw the id.
func TestNodeThatOnlyJoinsFormsNothing(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.askEachOther()
	ask := c.tune
	c.tune = func(cfg *Config) {
		ask(cfg)
		cfg.Peers = c.peers[1:] // b stays empty, since c never starts
		if cfg.Self == "a" {
			cfg.Peers, cfg.JoinOnly = c.peers[1:2], true
		}
	}
	c.start("b", "a")
	c.eventually("a waits for b", func() bool { return strings.Contains(c.at("a").WaitReason(), "it is to join the cluster of b") })
	if a := c.at("a").JoinStatus(); a.JoinState != Empty || a.Cluster != "" {
		t.Errorf("a is %+v", a)
	}
}

// Two nodes of three lost their disks while all were down. They must not begin anew, whether the third is there or not.
func TestLostMajorityFormsNothing(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.askEachOther()
	c.start("a", "b", "c")
	c.propose("c", vhost(1)) // through c, which therefore has the entry when it is killed
	for _, n := range []string{"a", "b", "c"} {
		c.kill(n)
	}
	c.nodes["a"].wipe(t)
	c.nodes["b"].wipe(t)
	c.start("a", "b")
	c.eventually("a waits for c", func() bool { return strings.Contains(c.at("a").WaitReason(), "c did not answer") })
	c.start("c")
	c.eventually("a asks c to let it in", func() bool { return strings.Contains(c.at("a").WaitReason(), "c belongs to a cluster") })
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if _, err := c.at("c").Propose(ctx, vhost(2)); err == nil {
		t.Error("a member whose majority lost its disks goes on")
	}
	if a := c.at("a").JoinStatus(); a.JoinState != Empty || a.Cluster != "" {
		t.Errorf("a is %+v", a)
	}
}

// Two clusters whose nodes have the same names and addresses stay apart: the nodes of one neither vote for those of the other nor take
// their entries.
func TestClustersStayApart(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.start("a", "b", "c")
	c.propose("c", vhost(1)) // through c, which therefore has the entry when it is killed
	for _, n := range []string{"a", "b", "c"} {
		c.kill(n)
	}
	c.nodes["a"].wipe(t)
	c.nodes["b"].wipe(t)
	c.tune = func(cfg *Config) { cfg.Init.ID = "other" } // they are told that c is new, too
	c.start("a", "b")
	c.propose("a", vhost(2))
	c.start("c")
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if _, err := c.at("c").Propose(ctx, vhost(3)); err == nil {
		t.Error("c goes on with the votes of another cluster")
	}
	c.propose("b", vhost(4))
	for n, want := range map[string][2]bool{"a": {false, true}, "b": {false, true}, "c": {true, false}} {
		var first, second bool
		c.at(n).View(func(st *state.State) {
			_, first = st.Vhost("v0001")
			_, second = st.Vhost("v0002")
		})
		if n == "c" { // without a leader it does not know what was committed, and shows nothing
			first = c.at(n).raft.LastIndex() > 2
		}
		if got := [2]bool{first, second}; got != want {
			t.Errorf("%s has the vhosts of the first and the second cluster: %v, want %v", n, got, want)
		}
	}
}

// A voter that lost its disk must not elect a node that lacks what it confirmed: c and the leader committed an entry that b lacks,
// the leader dies, and c comes back empty.
func TestLostDiskDoesNotVote(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.askEachOther()
	c.start("a", "b", "c")
	for i, n := range []string{"a", "b", "c"} {
		c.goUp(n, uint64(i+1))
	}
	leader := c.leader()
	var rest []string
	for _, n := range []string{"a", "b", "c"} {
		if n != leader {
			rest = append(rest, n)
		}
	}
	behind, amnesiac := rest[0], rest[1]
	c.nodes[behind].stream.cutOff(true)
	c.propose(leader, vhost(7))
	c.kill(amnesiac)
	c.kill(leader)
	c.nodes[amnesiac].wipe(t)
	c.start(amnesiac)
	c.nodes[behind].stream.cutOff(false)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if _, err := c.at(behind).Propose(ctx, vhost(8)); err == nil {
		t.Fatal("a node without the newest entry was elected with the vote of one that lost it")
	}
	c.start(leader)
	c.goUp(amnesiac, 9)
	c.eventually("all vote again", func() bool { return c.votes(behind) == "a b c" })
	c.sameEverywhere()
	found := false
	c.at(amnesiac).View(func(st *state.State) { _, found = st.Vhost("v0007") })
	if !found {
		t.Error("the committed entry is lost")
	}
}

// A voter on an older disk, which lacks what it confirmed since, elects nobody while it is held: neither the other, which lacks
// the entry too, nor itself. Released, it would.
func TestHeldNodeDoesNotVote(t *testing.T) {
	c := newCluster(t, "a", "b", "c").start("a", "b", "c")
	leader := c.leader()
	behind, old := "", ""
	for _, n := range []string{"a", "b", "c"} {
		switch {
		case n == leader:
		case behind == "":
			behind = n
		default:
			old = n
		}
	}
	c.propose(old, vhost(1))
	c.kill(old)
	if err := os.CopyFS(c.nodes[old].dir+".copy", os.DirFS(c.nodes[old].dir)); err != nil {
		t.Fatal(err)
	}
	c.start(old)
	c.eventually("it has a leader again", func() bool { l, _ := c.at(old).Leader(); return l == leader })
	c.nodes[behind].stream.cutOff(true)
	c.propose(leader, vhost(7))
	c.kill(old)
	c.kill(leader)
	c.nodes[old].dir += ".copy"
	c.tune = func(cfg *Config) { cfg.Hold = true }
	c.start(old)
	c.nodes[behind].stream.cutOff(false)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if _, err := c.at(behind).Propose(ctx, vhost(8)); err == nil {
		t.Fatal("a leader was elected with the vote of an older disk")
	}
	c.at(old).Release()
	c.propose(behind, vhost(9)) // it was the hold
}

// Two of three stop in turn, each after the other: the third goes on, and they vote again when they are back.
func TestYield(t *testing.T) {
	c := newCluster(t, "a", "b", "c").start("a", "b", "c")
	for i, n := range []string{"a", "b", "c"} {
		c.goUp(n, uint64(i+1))
	}
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	stop := func(name string, incarnation uint64, staying ...string) {
		t.Helper()
		if err := c.at(name).StepDown(ctx, staying); err != nil {
			t.Fatal(err)
		}
		if err := c.at(name).NodesDown(ctx, []state.DownNode{{Node: name, Incarnation: incarnation, Reason: state.ReasonShutdown, Fenced: true}}); err != nil {
			t.Fatal(err)
		}
		if err := c.at(name).Yield(ctx, staying); err != nil {
			t.Fatal(err)
		}
		c.kill(name)
	}
	first := c.leader()
	stay := slices.DeleteFunc([]string{"a", "b", "c"}, func(n string) bool { return n == first })
	stop(first, uint64(first[0]-'a'+1), stay...)
	if got := c.votes(stay[0]); got != "a b c" {
		t.Errorf("after the first %s vote: two of three are a majority", got)
	}
	second, last := stay[0], stay[1]
	stop(second, uint64(second[0]-'a'+1), last)
	if r := c.propose(last, vhost(3)); r.Err != nil {
		t.Fatal(r.Err)
	}
	if got := c.votes(last); got != last {
		t.Errorf("%s vote", got)
	}
	c.start(second)
	c.goUp(second, 11)
	c.start(first)
	c.goUp(first, 12)
	c.eventually("all vote again", func() bool { return c.votes(last) == "a b c" })
	c.sameEverywhere()
}

// Nine nodes: seven vote, two follow and take proposals as the others do. When a voter is forgotten, one of the two gets its seat; when
// one only crashes, it keeps it.
func TestNonVoters(t *testing.T) {
	names := strings.Fields("a b c d e f g h i")
	c := newCluster(t, names...)
	c.tune = func(cfg *Config) {
		cfg.HeartbeatTimeout, cfg.LeaderLease = time.Second, time.Second
		cfg.Init.Features = state.SupportedFeatures()
	}
	c.start(names...)
	for i, n := range names {
		c.goUp(n, uint64(i+1))
	}
	if got := c.votes("i"); got != "a b c d e f g" {
		t.Errorf("%s vote", got)
	}
	if r := c.propose("i", vhost(1)); r.Err != nil {
		t.Error(r.Err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	leave := func(name string, forgotten bool) {
		t.Helper()
		c.kill(name)
		leader := c.leader()
		incarnation := uint64(slices.Index(names, name) + 1)
		if err := c.at(leader).NodesDown(ctx, []state.DownNode{{Node: name, Incarnation: incarnation, Reason: state.ReasonFailure}}); err != nil {
			t.Fatal(err)
		}
		if !forgotten {
			return
		}
		if err := c.at(leader).RemoveMember(ctx, name); err != nil {
			t.Fatal(err)
		}
	}
	gone := slices.DeleteFunc(slices.Clone(names[:7]), func(n string) bool { return n == c.leader() })
	leave(gone[0], false)
	leave(gone[1], true)
	want := strings.Join(slices.DeleteFunc(strings.Fields("a b c d e f g h"), func(n string) bool { return n == gone[1] }), " ")
	c.eventually("a non-voter has the seat that is free", func() bool { return c.votes("i") == want })
	c.sameEverywhere()
}

// A node that left the group is forgotten by the state, and a node with another address is found.
func TestConfigurationAndStateAgree(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.tune = func(cfg *Config) {
		cfg.Init.Features = state.SupportedFeatures()
		cfg.AddressOf = func(n string) string {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.nodes[n].addr
		}
	}
	c.start("a", "b", "c")
	for i, n := range []string{"a", "b", "c"} {
		c.goUp(n, uint64(i+1))
	}
	moved := c.follower()
	c.kill(moved)
	n := c.nodes[moved]
	c.mu.Lock()
	n.stream = newTCP(t)
	n.port, n.addr = n.stream.port, n.stream.Addr().String()
	c.mu.Unlock()
	c.start(moved)
	c.eventually("the new address is in the configuration", func() bool {
		ms, err := c.at(c.leader()).Members()
		return err == nil && slices.ContainsFunc(ms, func(m Member) bool { return m.Name == moved && m.Addr == n.addr })
	})
	c.goUp(moved, 10)
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	leader := c.leader()
	if err := c.at(leader).NodesDown(ctx, []state.DownNode{{Node: moved, Incarnation: 10, Reason: state.ReasonShutdown}}); err != nil {
		t.Fatal(err)
	}
	c.kill(moved)
	if err := c.at(leader).RemoveMember(ctx, moved); err != nil {
		t.Fatal(err)
	}
	c.eventually("it is forgotten", func() bool {
		known := true
		c.at(leader).View(func(st *state.State) { _, known = st.Node(moved) })
		return !known
	})
	if knows, err := c.at(leader).KnowsMember(ctx, moved); err != nil || knows {
		t.Errorf("known: %v, %v", knows, err)
	}
}

// A command of a flag that is not enabled is refused before any node sees it; a flag that a node does not know cannot be enabled.
func TestFeatureFlags(t *testing.T) {
	c := newCluster(t, "a").start("a")
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	propose := func(cmd state.Command) error {
		r, err := c.at("a").Propose(ctx, cmd)
		if err == nil {
			err = r.Refusal()
		}
		return err
	}
	if err := propose(&state.NodeUp{Node: "old", Incarnation: 1}); err != nil {
		t.Fatal(err)
	}
	enable := &state.EnableFeature{Names: []string{state.FeatureRelease8}}
	for _, cmd := range []state.Command{&state.NotePurge{}, enable} {
		if err := propose(cmd); err == nil || !strings.Contains(err.Error(), state.FeatureRelease8) {
			t.Errorf("%T: %v", cmd, err)
		}
	}
	if err := propose(&state.NodeUp{Node: "old", Incarnation: 2, Versions: state.Versions{Features: state.SupportedFeatures()}}); err != nil {
		t.Fatal(err)
	}
	if err := propose(enable); err != nil {
		t.Error(err)
	}
	if err := propose(&state.NotePurge{}); errors.Is(err, state.ErrFeature) {
		t.Errorf("with the flag: %v", err)
	}
	if err := propose(&state.NodeUp{Node: "old", Incarnation: 3}); err == nil || !strings.Contains(err.Error(), "not supported by node old") {
		t.Errorf("a node too old came up: %v", err)
	}
}
