package raftstore

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Stream carries Raft's connections: a listener and a dialer whose connections are authenticated by the caller.
type Stream interface {
	net.Listener
	// Dial connects to a node at its inter-node address (host:port). It fails if a different node answers there, because that node would be
	// counted as two voters. If node is "", any node may answer.
	Dial(node, addr string, timeout time.Duration) (net.Conn, error)
}

// layer makes a Stream a raft.StreamLayer that is known by the configured address.
type layer struct {
	Stream
	addr   addr
	hangs  func() bool            // whether this node must send no requests; see Store.mustNotLead
	muted  func() bool            // whether all sending must stop; see Store.muted
	barred func(node string) bool // whether that node's release is too old; see Config.IsTooOld
}

// Accept implements net.Listener.
func (l layer) Accept() (net.Conn, error) {
	conn, err := l.Stream.Accept()
	if err != nil {
		return nil, err
	}
	return silenceableConn{conn, l.muted}, nil
}

func (l layer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	node, addr, named := strings.Cut(string(address), nameMark)
	if !named {
		node, addr = "", string(address)
	}
	conn, err := l.Stream.Dial(node, addr, timeout)
	if err != nil {
		return nil, err
	}
	return barrableConn{silenceableConn{conn, func() bool { return l.hangs() || l.muted() }}, func() bool { return l.barred(node) }}, nil
}

var errBarred = errors.New("that node's release is too old")

// barrableConn is a connection to a member that carries nothing while Config.IsTooOld names that member.
type barrableConn struct {
	net.Conn
	barred func() bool
}

// Write implements net.Conn.
func (c barrableConn) Write(b []byte) (int, error) {
	if c.barred() {
		return 0, errBarred
	}
	return c.Conn.Write(b)
}

func (l layer) Addr() net.Addr { return l.addr }

// nameMark separates a node's name from its address. Both are joined into one raft.ServerAddress, because Raft passes only the address to
// Dial.
const nameMark = "|"

type addr string

func (a addr) Network() string { return "tcp" }
func (a addr) String() string  { return string(a) }

// transport wraps Raft's network transport. It filters and amends the incoming messages, answers heartbeats, repeats failed messages, and can hand
// this node's Raft a message that no peer has sent.
type transport struct {
	*raft.NetworkTransport
	gate          gate // keeps Raft's messages from a node that has lost its disk and its votes
	started       bool
	refusesSender func(cmd any) bool // the sender is too old, or the group was recovered without it
	cluster       func() string      // Store.Cluster
	raft          atomic.Pointer[raft.Raft]
	configured    func() bool   // whether this node has a configuration; set before run needs it
	out           chan raft.RPC // the messages that Raft receives
	stop          chan struct{}
	done          chan struct{}
	distant       distantFollowers // keeps a leader from stepping down because its followers are far away

	heard              chan raft.RPC // an answered heartbeat that Raft has yet to receive
	lastHeartbeat      atomic.Pointer[time.Time]
	lastSnapshotSent   position     // the end of the last snapshot that a leader has sent
	voteTime           atomic.Int64 // how long the last vote for this node took, while there is no leader
	deferringCandidacy atomic.Int32 // above 0 while it is another voter's turn to be the candidate; a second one would split the votes

	mu         sync.Mutex // orders the start of a heartbeat and the closing of stop
	heartbeats sync.WaitGroup
}

func newTransport(n *raft.NetworkTransport, configured func() bool) *transport {
	t := &transport{NetworkTransport: n, configured: configured, out: make(chan raft.RPC), stop: make(chan struct{}), done: make(chan struct{})}
	t.heard = make(chan raft.RPC, 1)
	t.distant.last, t.distant.roundTrip = map[raft.ServerID]*heartbeat{}, func(string) time.Duration { return 0 }
	return t
}

// start begins to pass incoming messages to r.
func (t *transport) start(r *raft.Raft) {
	t.raft.Store(r)
	t.started = true
	go t.run()
}

// run passes the incoming messages and the answered heartbeats on to Raft, until the transport closes. It answers the messages that must not reach
// Raft itself.
func (t *transport) run() {
	defer close(t.done)
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			if err := t.refusalFor(rpc.Command); err != nil {
				rpc.Respond(nil, err)
				continue
			}
			t.guardAgainstStaleTail(rpc.Command) // amends the request, in case this log ends in a deposed leader's entries
			if !t.answersOldSnapshot(rpc) && !t.put(rpc) {
				return
			}
		case rpc := <-t.heard:
			if !t.put(rpc) {
				return
			}
		case <-t.stop:
			return
		}
	}
}

// answersOldSnapshot acknowledges a snapshot that is older than this node's state, without installing it. A leader sends such a snapshot if
// it still replicates to a member that was removed and added again. hashicorp/raft would revert to the snapshot's configuration and keep
// it, since it reads a change of the members only when the entry is appended.
func (t *transport) answersOldSnapshot(rpc raft.RPC) bool {
	r := t.raft.Load()
	req, is := rpc.Command.(*raft.InstallSnapshotRequest)
	if !is || req.LastLogIndex >= r.AppliedIndex() || req.Term < r.CurrentTerm() {
		return false
	}
	_, err := io.Copy(io.Discard, rpc.Reader)
	rpc.Respond(&raft.InstallSnapshotResponse{Term: req.Term, Success: err == nil}, err)
	return true
}

// refusalFor returns the error with which a message is answered instead of reaching Raft, or nil if the message may pass.
func (t *transport) refusalFor(cmd any) error {
	switch {
	case t.raft.Load() == nil: // Raft takes heartbeats before NewRaft returns, and the answer needs Store.raft
		return errClosedGate
	case t.isFromOtherCluster(cmd):
		return errForeign
	case !t.gate.admits(cmd, t.configured), t.refusesSender(cmd):
		return errClosedGate
	}
	return nil
}

// goUntilClosed runs f, which sends a message of Raft, on a goroutine that close waits for. It returns false, and does not run f, if the transport is
// closed.
func (t *transport) goUntilClosed(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-t.stop:
		return false
	default:
		t.heartbeats.Go(f)
		return true
	}
}

// put waits until Raft takes a message, and returns false if the transport closes first.
func (t *transport) put(rpc raft.RPC) bool {
	select {
	case t.out <- rpc:
		return true
	case <-t.stop:
		return false
	}
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.gate.isHeld() {
		return errHeld
	}
	began := time.Now()
	err := retryOnDeadConnection(func() error { return t.NetworkTransport.RequestVote(id, to, args, resp) })
	if err == nil && resp.Granted {
		t.voteTime.Store(int64(time.Since(began)))
	}
	return err
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.gate.isHeld() {
		return errHeld
	}
	if t.deferringCandidacy.Load() > 0 {
		return errors.New("another voter stands for election first")
	}
	return retryOnDeadConnection(func() error { return t.NetworkTransport.RequestPreVote(id, to, args, resp) })
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return retryOnDeadConnection(func() error { return t.NetworkTransport.TimeoutNow(id, to, args, resp) })
}

// raftTimeout limits how long one member waits for another.
const raftTimeout = 5 * time.Second

// AppendEntriesPipeline implements raft.Transport.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	return pipeline{p}, nil
}

// pipeline works around a deadlock in hashicorp/raft by closing the pipeline after a timeout. When a follower refuses an entry, raft stops
// reading the pipeline's responses. If it is about to send another entry at that moment, it blocks until a response is read, and that
// follower never gets another entry.
type pipeline struct{ raft.AppendPipeline }

// AppendEntries implements raft.AppendPipeline.
func (p pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	late := time.AfterFunc(2*raftTimeout, func() { _ = p.Close() }) // sending and the previous response may each take raftTimeout
	defer late.Stop()
	return p.AppendPipeline.AppendEntries(args, resp)
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.out }

// close ends the transport; Raft must have been shut down.
func (t *transport) close() error {
	t.mu.Lock()
	close(t.stop)
	t.mu.Unlock()
	t.heartbeats.Wait()
	if t.started {
		<-t.done
	}
	return t.NetworkTransport.Close()
}

// timeoutNow makes this node's Raft start an election as if the leader had asked it to (hashicorp/raft's leadership transfer), so that the
// other voters vote although they have recently heard from a leader. It reports whether Raft has accepted the message. It gives up if Raft
// accepts no message in time, as while the disk fails, because the node's shutdown waits for the caller, and a late election would only
// depose the next leader.
func (t *transport) timeoutNow(h raft.RPCHeader) bool {
	resp := make(chan raft.RPCResponse, 1)
	select {
	case t.out <- raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: h}, RespChan: resp}:
		return true
	case <-t.stop:
	case <-time.After(raftTimeout):
	}
	return false
}
