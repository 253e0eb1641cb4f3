package raftstore

import (
	"testing"
	"time"

	"warren/metadata/state"
)

// promisingCluster has clocks that stand still, so that a promise ends only when it is withdrawn.
func promisingCluster(t *testing.T, features []string) *cluster {
	c := newCluster(t, "a", "b", "c")
	c.tune = func(cfg *Config) {
		cfg.Init.Features = features
		cfg.Clock = func() time.Duration { return time.Second }
	}
	c.start("a", "b", "c")
	for name := range c.nodes {
		c.propose(name, &state.NodeUp{Node: name, Incarnation: 1, Versions: state.Versions{Features: features}})
	}
	return c
}

func (c *cluster) refresh(at string) {
	c.t.Helper()
	if err := c.at(at).Refresh(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

// A leader of the last release would not keep its predecessor's promises.
func TestNoPromiseDuringAnUpgrade(t *testing.T) {
	c := promisingCluster(t, nil)
	follower := c.follower()
	c.refresh(follower)
	if c.at(follower).HasReadLease() {
		t.Error("it got a promise")
	}
}

func TestNewLeaderWithdrawsOldPromises(t *testing.T) {
	c := promisingCluster(t, state.SupportedFeatures())
	for name := range c.nodes {
		c.eventually("a promise", func() bool {
			c.refresh(name)
			return c.at(name).HasReadLease()
		})
	}
	c.kill(c.leader())
	next := c.leader()
	c.propose(next, &state.DeleteVhost{Name: "/"})
	if c.at(next).HasReadLease() {
		t.Error("it trusts the old leader's promise after a removal")
	}
}

func TestNoPromiseDuringARemoval(t *testing.T) {
	c := promisingCluster(t, state.SupportedFeatures())
	leader := c.at(c.leader())
	resume := leader.withdrawPromises(&state.DeleteVhost{})
	if leader.promise("a", 0) > 0 {
		t.Error("a promise during the removal")
	}
	resume()
	c.eventually("a promise afterwards", func() bool { return leader.promise("a", 0) > 0 })
}
