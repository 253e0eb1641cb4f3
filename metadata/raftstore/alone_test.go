package raftstore

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// withoutTimeouts keeps Raft from starting an election by itself.
func withoutTimeouts(cfg *Config) { cfg.HeartbeatTimeout, cfg.LeaderLease = time.Hour, time.Hour }

func TestOnlyVoterLeadsWithoutATimeout(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a")
	c.tune = withoutTimeouts
	c.start("a").propose("a", vhost(1))
	c.kill("a")
	c.start("a").propose("a", vhost(2))

	c.kill("a")
	c.tune = func(cfg *Config) { withoutTimeouts(cfg); cfg.Hold = true }
	s := c.start("a").at("a")
	if s.electedAlone.Load() {
		t.Fatal("a node whose disk may be outdated has started an election")
	}
	s.Release()
	c.propose("a", vhost(3))
	term := s.raft.CurrentTerm()
	s.Release()
	c.propose("a", vhost(4))
	if s.raft.CurrentTerm() != term {
		t.Error("a repeated Release has started another election")
	}
}

func TestVoterWithPeersWaitsForThem(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b")
	c.tune = withoutTimeouts
	s := c.start("a").at("a")
	c.eventually("the cluster is formed", s.configured)
	s.Release()
	if s.electedAlone.Load() || s.raft.State() != raft.Follower {
		t.Errorf("the node is %v", s.raft.State())
	}
}

func TestOnlyVoterWaitsIfAConfiguredPeerIsNoMember(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a")
	c.start("a").propose("a", vhost(1))
	c.kill("a")
	c.tune = func(cfg *Config) {
		withoutTimeouts(cfg)
		cfg.Peers = []Peer{cfg.Peers[0], {Name: "b", Addr: "b:25672"}}
	}
	s := c.start("a").at("a")
	s.Release()
	if s.electedAlone.Load() {
		t.Error("a node whose disk may be from before its cluster grew has started an election")
	}
}

func TestOnlyALeaderOfTheSameClusterAndNoEarlierTermShowsAnOutgrownDisk(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a")
	var leaders []Peer
	c.tune = func(cfg *Config) { cfg.Outgrown = func(leader Peer) { leaders = append(leaders, leader) } }
	c.start("a").propose("a", vhost(1))
	s := c.at("a")
	term := s.raft.CurrentTerm()
	from := func(address string) raft.RPCHeader { return raft.RPCHeader{ID: []byte("b"), Addr: []byte(address)} }
	for name, harmless := range map[string]any{
		"a deposed leader":      &raft.AppendEntriesRequest{RPCHeader: from("b|b:1#id"), Term: term - 1},
		"another cluster":       &raft.AppendEntriesRequest{RPCHeader: from("b|b:1#other"), Term: term + 1},
		"an unknown cluster":    &raft.AppendEntriesRequest{RPCHeader: from("b|b:1"), Term: term + 1},
		"a forgotten candidate": &raft.RequestVoteRequest{RPCHeader: from("b|b:1#id"), Term: term + 1},
	} {
		if s.refusesSender(harmless) || len(leaders) > 0 {
			t.Fatalf("%s counts as proof", name)
		}
	}
	rival := &raft.AppendEntriesRequest{RPCHeader: from("b|b:1#id"), Term: term}
	for range 2 {
		if !s.refusesSender(rival) || len(leaders) != 1 || leaders[0] != (Peer{"b", "b:1"}) {
			t.Errorf("after a rival's request, the leaders are %v", leaders)
		}
	}
}
