package raftstore

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// VerifyLeader would take the answer of the member without a vote.
func TestOnlyVotersConfirmALeader(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.tune = func(cfg *Config) { cfg.HeartbeatTimeout, cfg.LeaderLease = time.Second, time.Second }
	c.start("a", "b", "c")
	leader, voteless := c.at(c.leader()), c.follower()
	c.propose(leader.cfg.Self, vhost(0))
	if _, err := leader.ask(t.Context(), request{Kind: kindDemote, Name: voteless}); err != nil {
		t.Fatal(err)
	}
	voter := slices.DeleteFunc(leader.Voters(), func(name string) bool { return name == leader.cfg.Self })[0]
	term := leader.raft.CurrentTerm()
	if !leader.verify(t.Context(), term, request{}) {
		t.Fatal("a leader that reaches all is not confirmed")
	}
	c.nodes[voter].stream.cutOff(true)
	for name, read := range map[string]request{
		"its own read": {}, "that of the member without a vote": {Asker: voteless, Term: term},
		"that of a voter in a later term": {Asker: voter, Term: term + 1},
	} {
		if leader.verify(t.Context(), term, read) {
			t.Errorf("%s is confirmed without a majority", name)
		}
	}
}

// A node that has led keeps idle connections, which are dead when their member has restarted.
func TestVoteRequestPassesDeadConnections(t *testing.T) {
	c := newCluster(t, "a", "b", "c").start("a", "b", "c")
	candidate := c.at(c.follower())
	voter := slices.DeleteFunc(candidate.Voters(), func(name string) bool {
		return name == candidate.cfg.Self || name == c.leader()
	})[0]
	id, header := raft.ServerID(voter), candidate.header()
	for name, ask := range map[string]func() error{
		"vote": func() error {
			return candidate.trans.RequestVote(id, "", &raft.RequestVoteRequest{RPCHeader: header}, &raft.RequestVoteResponse{})
		},
		"pre-vote": func() error {
			request := &raft.RequestPreVoteRequest{RPCHeader: header}
			return candidate.trans.RequestPreVote(id, "", request, &raft.RequestPreVoteResponse{})
		},
	} {
		c.eventually("a connection", func() bool { return ask() == nil })
		c.kill(voter)
		c.start(voter).leader()
		if err := ask(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
