package raftstore

import (
	"bytes"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"warren/metadata/state"
)

// pipes are connections to itself.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error   { close(p); return nil }
func (p pipes) Addr() net.Addr { return addr("here") }

func (p pipes) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	a, b := net.Pipe()
	p <- b
	return a, nil
}

// Raft may stop taking a pipeline's answers while it sends. The pipeline ends then, so that Raft goes on in another way.
func TestPipelineWithoutReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: make(pipes), MaxPool: 1, Timeout: raftTimeout, Logger: hclog.NewNullLogger(),
		}), nil)
		defer func() {
			if err := n.close(); err != nil {
				t.Error(err)
			}
		}()
		go func() {
			for range 2 {
				rpc := <-n.NetworkTransport.Consumer()
				rpc.Respond(&raft.AppendEntriesResponse{}, nil)
			}
		}()
		p, err := n.AppendEntriesPipeline("b", "here")
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if _, err = p.AppendEntries(&raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{}); err != nil {
				return
			}
		}
		t.Error("nobody took an answer, and the pipeline takes more")
	})
}

// A leader's replication to a member that was removed may outlive the member's return, and send it a snapshot that it is past.
func TestOldSnapshotIsNotInstalled(t *testing.T) {
	c := newCluster(t, "a", "b", "c").start("a", "b", "c")
	leader, follower := c.leader(), c.follower()
	for i := range 3 {
		c.propose(follower, vhost(i))
	}
	from, to := c.at(leader), c.at(follower)
	empty, err := state.New().Image().Encode()
	if err != nil {
		t.Fatal(err)
	}
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(leader), Address: raft.ServerAddress(c.nodes[leader].addr)}}}
	req := raft.InstallSnapshotRequest{
		RPCHeader: from.header(), SnapshotVersion: 1, Term: from.raft.CurrentTerm(), LastLogIndex: 2, LastLogTerm: 1,
		Configuration: raft.EncodeConfiguration(alone), ConfigurationIndex: 1, Size: int64(len(empty)),
	}
	var resp raft.InstallSnapshotResponse
	err = from.trans.InstallSnapshot(raft.ServerID(follower), raft.ServerAddress(c.nodes[follower].addr), &req, &resp, bytes.NewReader(empty))
	if members := to.raft.GetConfiguration().Configuration().Servers; err != nil || !resp.Success || len(members) != 3 {
		t.Errorf("the answer is %t, %v, and the follower knows the members %v", resp.Success, err, members)
	}
}
