package driver

import (
	"runtime"
	"slices"
	"testing"
	"time"

	"warren/dataplane/gm"
)

// TestRejoinUnderTheSameIncarnation: a node leaves a group and comes back while its own metadata lags. Its neighbour has
// installed both views and has sent its one Resume, which the old member keeps aside for a view that it will never have. The
// new member must get another one.
func TestRejoinUnderTheSameIncarnation(t *testing.T) {
	c := newCluster(t, 2, Config{}, nil)
	users := c.join(t, 7, 0, 1)
	waitJoined(t, users)
	back := member(1)
	back.JoinIndex = 12
	without, with := view(11, member(0)), view(12, member(0), back)
	users[0].post(without)
	users[0].post(with)
	deadline := time.Now().Add(10 * time.Second)
	for kept := 0; kept == 0; runtime.Gosched() {
		if err := users[1].actor.Do(t.Context(), func() { kept = users[1].m.Group().Stats().AsideFrames }); err != nil {
			t.Fatal(err)
		}
		if time.Now().After(deadline) {
			t.Fatal("the neighbour's Resume did not arrive: the test shows nothing")
		}
	}
	users[1].post(without)
	err := users[1].actor.Do(t.Context(), func() {
		users[1].m.Leave()
		users[1].self, users[1].seen = back, map[gm.Member]uint64{}
	})
	if err != nil {
		t.Fatal(err)
	}
	users[1].post(evJoin{7})
	users[1].post(with)
	users[1].joined.wait(t, "the second membership", 2)
	users[0].post([]byte("there"))
	users[0].persisted.wait(t, "a message to the new member", 1)
	users[1].post([]byte("and back"))
	users[1].persisted.wait(t, "a message of the new member", 1)
}

// A member leaves while a neighbour's request to start afresh waits in its mailbox. The neighbour must not wait for ever.
func TestMemberLeavesBeforeItAnswersAReset(t *testing.T) {
	c := newCluster(t, 2, Config{}, nil)
	users := c.join(t, 7, 0, 1)
	waitJoined(t, users)
	asks, leaves := users[0], users[1]
	back := member(1)
	back.JoinIndex = 12
	asked := func() bool {
		leaves.actor.mu.Lock()
		defer leaves.actor.mu.Unlock()
		return slices.ContainsFunc(leaves.actor.queue, func(e event) bool { return e.kind == evPeerReset })
	}
	err := leaves.actor.Do(t.Context(), func() {
		if err := asks.actor.Do(t.Context(), func() { asks.m.resetLink(member(1)) }); err != nil {
			t.Error(err)
		}
		for deadline := time.Now().Add(10 * time.Second); !asked(); runtime.Gosched() {
			if time.Now().After(deadline) {
				t.Error("the request has not arrived")
				break
			}
		}
		leaves.m.Leave()
		leaves.self, leaves.seen = back, map[gm.Member]uint64{}
	})
	if err != nil {
		t.Fatal(err)
	}
	with := view(12, member(0), back)
	asks.post(view(11, member(0)))
	asks.post(with)
	leaves.post(evJoin{7})
	leaves.post(with)
	leaves.joined.wait(t, "the second membership", 2)
}
