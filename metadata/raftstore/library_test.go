package raftstore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"warren/metadata/state"
)

// These tests play the leaders of a follower, to stage what hashicorp/raft gets wrong by itself.

// puppet is a follower whose peers have gone, and a connection to it.
type puppet struct {
	*Store
	t    *testing.T
	wire *raft.NetworkTransport
}

func newPuppet(t *testing.T) puppet {
	c := newCluster(t, "a", "b", "c").start("a", "b", "c")
	name := c.follower()
	c.propose(name, vhost(1))
	for other := range c.nodes {
		if other != name {
			c.kill(other)
		}
	}
	never := func() bool { return false }
	wire := raft.NewNetworkTransport(layer{newTCP(t), "", never, never, func(string) bool { return false }}, 0, raftTimeout, io.Discard)
	t.Cleanup(func() { _ = wire.Close() })
	return puppet{c.at(name), t, wire}
}

// send appends so many empty entries of a term.
func (p puppet) send(term uint64, after position, entries, commit uint64) (accepted bool) {
	p.t.Helper()
	req := raft.AppendEntriesRequest{RPCHeader: p.header(), Term: term, PrevLogEntry: after.index, PrevLogTerm: after.term, LeaderCommitIndex: commit}
	for i := range entries {
		req.Entries = append(req.Entries, &raft.Log{Index: after.index + 1 + i, Term: term, Type: raft.LogNoop})
	}
	var resp raft.AppendEntriesResponse
	if err := p.wire.AppendEntries("", raft.ServerAddress(p.cfg.Addr), &req, &resp); err != nil {
		p.t.Fatal(err)
	}
	return resp.Success
}

func (p puppet) end() position {
	var last raft.Log
	if err := p.logs.GetLog(p.LastLogIndex(), &last); err != nil {
		p.t.Fatal(err)
	}
	return position{last.Index, last.Term}
}

// Raft's own handler would wait for the disk here, and then change the term beside the main loop.
func TestHeartbeatIsAnsweredWithoutTheMainLoop(t *testing.T) {
	t.Parallel()
	p := newPuppet(t)
	func() {
		p.disk.writes.hang.Lock()
		defer p.disk.writes.hang.Unlock()
		if !p.send(100, position{}, 0, 0) {
			t.Error("the heartbeat of a later leader is refused")
		}
	}()
	if !p.send(100, p.end(), 1, 0) || p.send(99, position{}, 0, 0) {
		t.Error("the follower does not follow the later leader alone")
	}
}

func TestStaleTailIsNeitherCommittedNorInTheWayOfASnapshot(t *testing.T) {
	t.Parallel()
	p := newPuppet(t)
	shared := p.end()
	p.send(100, shared, 10, 0)
	snapshot := position{shared.index + 5, 101}
	if !p.send(101, shared, 0, snapshot.index) || p.raft.CommitIndex() > shared.index {
		t.Errorf("entries up to %d are committed, and only those up to %d match", p.raft.CommitIndex(), shared.index)
	}
	image, err := state.New().Image().Encode()
	if err != nil {
		t.Fatal(err)
	}
	req := raft.InstallSnapshotRequest{
		RPCHeader: p.header(), SnapshotVersion: 1, Term: 101, LastLogIndex: snapshot.index, LastLogTerm: snapshot.term,
		Configuration: raft.EncodeConfiguration(p.raft.GetConfiguration().Configuration()), ConfigurationIndex: 1, Size: int64(len(image)),
	}
	if err := p.wire.InstallSnapshot("", raft.ServerAddress(p.cfg.Addr), &req, &raft.InstallSnapshotResponse{}, bytes.NewReader(image)); err != nil {
		t.Fatal(err)
	}
	if !p.send(101, snapshot, 1, 0) {
		t.Fatal("the entry after the snapshot is refused")
	}
	want := position{snapshot.index + 1, 101}
	if first, err := p.logs.FirstIndex(); err != nil || first != want.index || p.end() != want {
		t.Errorf("the log reaches from %d to %v, and should hold only %v: %v", first, p.end(), want, err)
	}
}

func TestCrashWithinAVoteGivesThePreviousCandidateNone(t *testing.T) {
	disk := &checksummedDisk{Disk: memoryVotes{store: raft.NewInmemStore()}}
	votes := &orderedVotes{StableStore: disk}
	for i, step := range []struct {
		write func() error
		want  string
	}{
		{func() error { return votes.SetUint64([]byte(voteTermKey), 1) }, "1 "},
		{func() error { return votes.Set([]byte(voteCandidateKey), []byte("a")) }, "1 a"},
		{func() error { return votes.SetUint64([]byte(voteTermKey), 2) }, "1 a"},
		{func() error { return votes.Set([]byte(voteCandidateKey), []byte("b")) }, "2 b"},
	} {
		err := step.write()
		term, _ := disk.GetUint64([]byte(voteTermKey))
		candidate, _ := disk.Get([]byte(voteCandidateKey))
		if got := fmt.Sprintf("%d %s", term, candidate); err != nil || got != step.want {
			t.Errorf("after write %d the disk has %q, want %q: %v", i, got, step.want, err)
		}
	}
}

type memoryVotes struct {
	Disk
	store raft.StableStore
}

func (m memoryVotes) Set(key, value []byte) error    { return m.store.Set(key, value) }
func (m memoryVotes) Get(key []byte) ([]byte, error) { return m.store.Get(key) }

func TestFailedTransfersBlockNoChange(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c").start("a", "b", "c")
	leader, gone := c.leader(), c.follower()
	c.kill(gone)
	c.propose(leader, vhost(1))
	for range 3 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_ = c.at(leader).StepDown(ctx, []string{gone}) // it fails, unless a busy machine has caused an election
		cancel()
	}
	c.propose(leader, vhost(2))
}
