package raftstore

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"warren/metadata/state"
)

// slowDisk is slow enough for entries to be sent ahead. A test can decide the outcome of its next append.
type slowDisk struct {
	Disk
	next atomic.Pointer[chan error] // the next append waits for a value here; it is stored if that is nil
}

func (d *slowDisk) StoreLogs(entries []*raft.Log) error {
	if outcome := d.next.Swap(nil); outcome != nil {
		if err := <-*outcome; err != nil {
			return err
		}
	}
	<-time.After(slowWrite)
	return d.Disk.StoreLogs(entries)
}

// slowCluster returns three nodes on slow disks, which have applied the same entries.
func slowCluster(t *testing.T) *cluster {
	c := newCluster(t, "a", "b", "c")
	c.tune = func(cfg *Config) {
		cfg.HeartbeatTimeout, cfg.LeaderLease = time.Second, time.Second
		cfg.OpenDisk = func(dir string, log hclog.Logger) (Disk, error) {
			disk, err := OpenFiles(dir, log)
			return &slowDisk{Disk: disk}, err
		}
	}
	c.start("a", "b", "c")
	c.propose("a", vhost(0))
	c.sameEverywhere()
	return c
}

// stopNextAppend returns the function that ends the next append of a node.
func (c *cluster) stopNextAppend(name string) (end func(error)) {
	outcome := make(chan error, 1)
	c.at(name).disk.Disk.(*slowDisk).next.Store(&outcome)
	c.t.Cleanup(func() { close(outcome) })
	return func(err error) { outcome <- err }
}

// proposeAhead stops the leader's next append, and proposes a command at a node. It returns when both followers have stored the entry.
func (c *cluster) proposeAhead(leader, at string, cmd state.Command) (endAppend func(error), result <-chan error) {
	endAppend = c.stopNextAppend(leader)
	proposer, stored, done := c.at(at), c.at(leader).LastLogIndex(), make(chan error, 1)
	go func() {
		r, err := proposer.Propose(c.t.Context(), cmd)
		done <- errors.Join(err, r.Refusal())
	}()
	for _, p := range c.peers {
		c.eventually(p.Name+" has the entry before the leader", func() bool { return p.Name == leader || c.at(p.Name).LastLogIndex() > stored })
	}
	return endAppend, done
}

func TestEntryThatIsSentAheadWaitsForTheLeadersWrite(t *testing.T) {
	t.Parallel()
	c := slowCluster(t)
	leader, follower := c.leader(), c.follower()
	applied := c.at(follower).Applied()
	endAppend, result := c.proposeAhead(leader, follower, vhost(1))
	for name := range c.nodes {
		if now := c.at(name).raft.CommitIndex(); now > applied {
			t.Errorf("%s has committed entry %d, which the leader has not stored", name, now)
		}
	}
	endAppend(nil)
	if err := <-result; err != nil {
		t.Fatal(err)
	}
	c.sameEverywhere()
}

// The proposer must not hear of a failure, since the next leader commits the entry. Its repeated request must not be executed twice.
func TestLeaderNeverStoresWhatItSentAhead(t *testing.T) {
	t.Parallel()
	errDisk := errors.New("the disk has failed")
	for name, fault := range map[string]func(c *cluster, leader string, endAppend func(error), proposed func()){
		"its write fails": func(_ *cluster, _ string, endAppend func(error), proposed func()) {
			endAppend(errDisk)
			proposed()
		},
		"its write hangs": func(_ *cluster, _ string, endAppend func(error), proposed func()) {
			proposed()
			endAppend(nil)
		},
		"it is killed": func(c *cluster, leader string, endAppend func(error), proposed func()) {
			c.nodes[leader].stream.cutOff(true)
			endAppend(errDisk)
			c.kill(leader)
			c.start(leader)
			proposed()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := slowCluster(t)
			leader := c.leader()
			endAppend, result := c.proposeAhead(leader, c.follower(), &state.PutUser{User: state.User{Name: "once"}, Create: true})
			fault(c, leader, endAppend, func() {
				if err := <-result; err != nil { // a second execution would be refused, since the user exists
					t.Errorf("the proposal: %v", err)
				}
			})
			c.propose(leader, vhost(1))
			c.sameEverywhere()
		})
	}
}

func TestTransfersWhileEntriesAreSentAhead(t *testing.T) {
	t.Parallel()
	c := slowCluster(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var proposers sync.WaitGroup
	var transferred atomic.Bool
	var proposed atomic.Int64
	for name := range c.nodes {
		proposers.Go(func() {
			for !transferred.Load() {
				if _, err := c.at(name).Propose(ctx, vhost(int(proposed.Add(1)))); err != nil {
					t.Errorf("a proposal at %s: %v", name, err)
					return
				}
			}
		})
	}
	for range 3 {
		before := proposed.Load()
		c.eventually("proposals succeed", func() bool { return proposed.Load() > before+10 })
		leader := c.leader()
		c.eventually("another node leads", func() bool {
			return c.at(leader).StepDown(ctx, c.at(leader).Voters()) == nil && !c.at(leader).IsLeader()
		})
	}
	transferred.Store(true)
	proposers.Wait()
	c.sameEverywhere()
	c.at("a").View(func(st *state.State) {
		for i := range int(proposed.Load()) + 1 {
			if _, exists := st.Vhost(vhost(i).Name); !exists {
				t.Errorf("virtual host %d is missing", i)
			}
		}
	})
}

func TestBatchesForAFollowerAreSentInOrder(t *testing.T) {
	var follower aheadFollower
	add := func(term, index uint64, size int) bool {
		entries := []*raft.Log{{Index: index, Term: term, Data: make([]byte, size)}}
		return follower.add(raft.AppendEntriesRequest{Term: term, PrevLogEntry: index - 1, PrevLogTerm: term, Entries: entries})
	}
	take := func(when string, first uint64, count int) raft.AppendEntriesRequest {
		t.Helper()
		request, due := follower.take()
		if !due || request.PrevLogEntry+1 != first || len(request.Entries) != count || request.Entries[0].Index != first {
			t.Fatalf("%s: due: %v, with %d entries after %d", when, due, len(request.Entries), request.PrevLogEntry)
		}
		return request
	}
	if !add(1, 10, 1) {
		t.Fatal("the first batch starts no sender")
	}
	first := take("at first", 10, 1)
	if add(1, 11, 1) || add(1, 12, 1) {
		t.Fatal("a second sender was started")
	}
	follower.stored(first)
	take("after an answer", 11, 2)
	if _, due := follower.take(); due {
		t.Fatal("a refused request is repeated without a new batch")
	}
	add(1, 13, 1)
	replaced := take("after a refusal", 11, 3)
	add(1, 14, maxAheadBytes)
	follower.stored(replaced)
	take("beyond the largest size", 14, 1)
	add(2, 15, 0)
	take("in a new term", 15, 1)
}

func TestWhatIsNotSentAhead(t *testing.T) {
	t.Parallel()
	c := slowCluster(t)
	leader := c.at(c.leader())
	next, term := leader.LastLogIndex()+1, leader.raft.CurrentTerm()
	for name, entry := range map[string]*raft.Log{
		"a change of members":       {Index: next, Term: term, Type: raft.LogConfiguration},
		"a large command":           {Index: next, Term: term, Data: make([]byte, maxAheadBytes+1)},
		"the first entry of a term": {Index: next, Term: term + 1},
	} {
		if newAheadLog(leader).sendAhead([]*raft.Log{entry}) {
			t.Errorf("%s was sent ahead", name)
		}
	}
	command := []*raft.Log{{Index: next, Term: term}}
	if newAheadLog(c.at(c.follower())).sendAhead(command) {
		t.Error("a follower sent an entry ahead")
	}
	leader.disk.appends[0].Store(int64(slowWrite / 2))
	if newAheadLog(leader).sendAhead(command) {
		t.Error("a leader with a fast disk sent an entry ahead")
	}
}
