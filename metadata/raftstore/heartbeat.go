package raftstore

import (
	"time"

	"github.com/hashicorp/raft"
)

// hashicorp/raft handles heartbeats outside its main loop, so that they do not wait for the disk. A heartbeat can then change the term
// while a leader is about to write, and two entries get the same index and term (see the package comment). So the
// transport answers heartbeats itself, and passes them to Raft's main loop afterwards.

// SetHeartbeatHandler implements raft.Transport. Raft's own handler is never called.
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(t.answerHeartbeat)
}

// answerHeartbeat tells a leader whether this node has been in a later term. That needs no write, because Raft raises its term
// before it votes.
func (t *transport) answerHeartbeat(rpc raft.RPC) {
	if err := t.refusalFor(rpc.Command); err != nil {
		rpc.Respond(nil, err)
		return
	}
	r := t.raft.Load()
	req, is := rpc.Command.(*raft.AppendEntriesRequest)
	if !is || r.State() == raft.Shutdown {
		rpc.Respond(nil, raft.ErrTransportShutdown)
		return
	}
	term := max(r.CurrentTerm(), req.Term)
	if req.Term == term {
		t.lastHeartbeat.Store(new(time.Now()))
		select {
		case t.heard <- raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}:
		default: // an earlier heartbeat is still waiting for Raft
		}
	}
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: header, Term: term, LastLog: r.LastIndex(), Success: req.Term == term}, nil)
}
