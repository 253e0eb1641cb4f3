package raftstore

import (
	"context"
	"testing"
	"time"
)

// Both nodes stop at once: the leader is to give up its vote when the other one has just gone.
func TestLeaderThatYieldsAloneLeavesAGroupThatCanElect(t *testing.T) {
	c := newCluster(t, "a", "b").start("a", "b")
	c.propose("a", vhost(1))
	leader, other := c.leader(), c.follower()
	c.kill(other)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := c.at(leader).Yield(ctx, []string{other}); err == nil {
		t.Error("a vote was given up without a majority")
	}
	c.kill(leader)
	c.start("a", "b")
	if r := c.propose(other, vhost(2)); r.Err != nil {
		t.Error(r.Err)
	}
}
