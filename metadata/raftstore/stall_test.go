package raftstore

import (
	"context"
	"errors"
	"testing"
	"time"
)

// A leader whose disk hangs gives up leading within a bounded time, and what is proposed elsewhere goes through. Nobody waits for it
// without a limit, and it is a member again when its disk responds.
func TestHungDiskOfTheLeader(t *testing.T) {
	c := newCluster(t, "a", "b", "c").start("a", "b", "c")
	old := c.leader()
	other := c.follower()
	c.propose(other, vhost(1))
	disk := &c.at(old).disk.writes.hang
	disk.Lock()
	began := time.Now()
	stuck := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
		defer cancel()
		_, err := c.at(old).Propose(ctx, vhost(2))
		stuck <- err
	}()
	c.propose(other, vhost(3))
	if took := time.Since(began); took > stallTimeout+10*time.Second {
		t.Errorf("a change of the metadata took %v", took)
	}
	if err := <-stuck; !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a proposal at the node whose disk hangs: %v", err)
	}
	if c.at(old).IsLeader() || c.at(old).Stalled() < stallTimeout {
		t.Errorf("leads %v, stalled for %v", c.at(old).IsLeader(), c.at(old).Stalled())
	}
	disk.Unlock()
	c.propose(old, vhost(4))
	c.sameEverywhere()
	if d := c.at(old).Stalled(); d > stallTimeout {
		t.Errorf("still stalled for %v", d)
	}
}

// When all nodes stop together, one may give up its vote while it still leads. It gets an answer, and follows the next leader.
func TestLeaderGivesUpItsVote(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c").start("a", "b", "c")
	old, other := c.leader(), c.follower()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := c.at(old).ask(ctx, request{Kind: kindDemote, Name: old}); err != nil {
		t.Fatal(err)
	}
	index := c.propose(other, vhost(1)).Index
	c.eventually("the old leader follows", func() bool { return c.at(old).Applied() >= index })
}
