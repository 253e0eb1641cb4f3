package raftstore

import (
	"slices"
	"testing"
	"time"

	"warren/metadata/state"
)

func TestWhenAStandstillIsAHang(t *testing.T) {
	type phase struct {
		lasts                     time.Duration
		in                        *wait
		majorityAhead, diskStalls bool
	}
	const second = time.Second
	one, next, large := &wait{}, &wait{}, &wait{allowed: 20 * second}
	for name, tc := range map[string]struct {
		phases []phase
		hangs  bool
	}{
		"a majority is ahead":                  {[]phase{{6 * second, one, true, false}}, true},
		"too short":                            {[]phase{{4 * second, one, true, false}}, false},
		"all nodes are slow":                   {[]phase{{time.Minute, one, false, false}, {4 * second, one, true, false}}, false},
		"the state machine computes":           {[]phase{{time.Minute, nil, true, false}}, false},
		"each command is slow":                 {[]phase{{4 * second, one, true, false}, {4 * second, next, true, false}}, false},
		"a large command takes its time":       {[]phase{{24 * second, large, true, false}}, false},
		"a large command never ends":           {[]phase{{26 * second, large, true, false}}, true},
		"the disk is the cause":                {[]phase{{time.Minute, one, true, true}}, false},
		"the hang outlasts a stall of a disk":  {[]phase{{6 * second, one, true, false}, {second, one, false, true}}, true},
		"the hang ends with the wait":          {[]phase{{6 * second, one, true, false}, {hangTick, nil, true, false}}, false},
		"the next wait begins without a delay": {[]phase{{6 * second, one, true, false}, {hangTick, next, true, false}}, false},
	} {
		var s standstill
		for _, p := range tc.phases {
			for range p.lasts / hangTick {
				s.tick(p.in, p.majorityAhead, p.diskStalls)
			}
		}
		if s.hangs() != tc.hangs {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

// A reader never returns, as in a deadlock, so the leader's state machine cannot take its lock.
func TestHungStateMachineOfTheLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.tune = func(cfg *Config) { cfg.PeerApplied = func(node string) uint64 { return c.at(node).Applied() } }
	c.start("a", "b", "c")
	old, other := c.leader(), c.follower()
	c.propose(other, vhost(1))
	c.at(old).View(func(*state.State) {
		c.at(old).raft.Apply(encoded(t, vhost(2)), time.Minute) // nobody waits for the result
		c.eventually("another node leads", func() bool { leader, _ := c.at(other).Leader(); return leader != old && leader != "" })
		c.propose(other, vhost(3))
		if s := c.at(old); !s.Hangs() || s.IsLeader() || s.Standstill() < hangTimeout {
			t.Errorf("hangs %v, leads %v, stands still for %v", s.Hangs(), s.IsLeader(), s.Standstill())
		}
	})
	c.eventually("the hang ends", func() bool { return !c.at(old).Hangs() })
	c.propose(old, vhost(4))
	c.sameEverywhere()
}

func encoded(t *testing.T, cmd state.Command) []byte {
	data, err := state.Encode(cmd, state.Request{})
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestOnlyAMajorityOfOtherVotersCountsAsAhead(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	var ahead []string
	c.tune = withoutTimeouts
	s := c.start("a").at("a")
	c.eventually("the cluster is formed", s.configured)
	s.cfg.PeerApplied = func(node string) uint64 { return map[bool]uint64{true: 1}[slices.Contains(ahead, node)] }
	for _, ahead = range [][]string{nil, {"b"}, {"a", "b"}, {"b", "stranger"}, {"b", "c"}} {
		if got := s.majorityIsAhead(); got != slices.Contains(ahead, "c") {
			t.Errorf("%v: %v", ahead, got)
		}
	}
}

func TestViewBetweenCommandsHoldsCommandsBackButNoReaders(t *testing.T) {
	t.Parallel()
	s := newCluster(t, "a").start("a").at("a")
	if err := s.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	var committed uint64
	s.ViewBetweenCommands(func(st *state.State) {
		before := s.raft.CommitIndex()
		s.raft.Apply(encoded(t, vhost(1)), time.Minute)
		(&cluster{t: t}).eventually("the command is committed", func() bool { committed = s.raft.AppliedIndex(); return committed > before })
		s.View(func(now *state.State) {
			if now.Index() != st.Index() || s.Applied() >= committed {
				t.Errorf("the state has moved from %d to %d", st.Index(), now.Index())
			}
		})
	})
	if err := s.WaitApplied(t.Context(), committed); err != nil {
		t.Fatal(err)
	}
}
