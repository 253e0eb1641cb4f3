package raftstore

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// memberRetryInterval is how often a leader retries a member that does not answer.
const memberRetryInterval = 50 * time.Millisecond

// AppendEntries implements raft.Transport. Raft doubles its pause after each failure, up to ten seconds, so a node that returns could wait
// that long for the leader's next message. Therefore a failure is not reported to Raft while this node leads and the member belongs to the
// cluster. The message is retried every memberRetryInterval instead. Heartbeats are not retried here, because they have their own pace.
func (t *transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.LeaderCommitIndex == 0 { // Raft's heartbeats have none of these
		return t.heartbeat(id, to, args, resp)
	}
	try := func() error { return t.appendEntries(id, to, args, resp) }
	return retryWhile(try, func() bool { return t.leads(args.Term, id) })
}

// appendEntries sends one AppendEntries and waits for the answer. Unlike AppendEntries, it repeats the message only for dead pooled connections.
func (t *transport) appendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return retryOnDeadConnection(func() error { return t.NetworkTransport.AppendEntries(id, to, args, resp) })
}

// maxPooled is how many idle connections to a member are kept: for entries, entries that are sent ahead, heartbeats, nudges and verifications.
const maxPooled = 5

// retryOnDeadConnection calls send again at once if its connection turns out to be dead. Nobody reads from an idle connection, so the
// connections to a member that has restarted stay in the pool. All of Raft's messages may be repeated.
func retryOnDeadConnection(send func() error) error {
	err := send()
	for left := maxPooled; left > 0 && connectionEnded(err); left-- {
		err = send()
	}
	return err
}

// connectionEnded reports whether an error means that an established connection was closed or broken, as opposed to a timeout or a failed dial.
func connectionEnded(err error) bool {
	var codec interface{ Cause() error } // go-msgpack's errors have no Unwrap
	if errors.As(err, &codec) {
		err = codec.Cause()
	}
	return errors.Is(err, io.EOF) || errors.As(err, &brokenError{})
}

// InstallSnapshot implements raft.Transport. data can be read only once, so the transfer begins only when the member answers.
func (t *transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := retryWhile(func() error {
		hello := raft.AppendEntriesRequest{RPCHeader: args.RPCHeader, Term: args.Term}
		return t.appendEntries(id, to, &hello, &raft.AppendEntriesResponse{})
	}, func() bool { return t.leads(args.Term, id) })
	if err != nil {
		return err
	}
	return t.NetworkTransport.InstallSnapshot(id, to, args, resp, data)
}

// retryWhile calls try at each memberRetryInterval until it succeeds or wanted returns false, and then returns the last error.
func retryWhile(try func() error, wanted func() bool) error {
	for {
		err := try()
		if err == nil || !wanted() {
			return err
		}
		time.Sleep(memberRetryInterval)
		if !wanted() {
			return err
		}
	}
}

// leads reports whether this node is the leader of that term, and id is still a member of the group.
func (t *transport) leads(term uint64, id raft.ServerID) bool {
	r := t.raft.Load()
	if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term {
		return false
	}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.ID == id {
			return true
		}
	}
	return false
}
