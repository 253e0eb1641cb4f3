package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"time"

	"warren/metadata/state"

	"github.com/hashicorp/raft"
)

// Two clusters whose nodes have the same names must never exchange a vote or a log entry. So each Raft message carries its cluster's ID,
// appended to the sender's address.

// clusterMark separates the address from the cluster's ID.
const clusterMark = '#'

// errForeign answers a message from another cluster.
var errForeign = errors.New("this node belongs to another cluster")

// clusterID holds the ID of the cluster that this node belongs to, and the node's progress towards joining one.
type clusterID struct {
	mu      sync.Mutex
	id      string // "" if the node is in no cluster, or does not know the ID yet
	forming bool
	waiting string // what the node waits for before it can join a cluster
}

func (c *clusterID) get() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id
}

// withLastIndex returns the ID, whether the node is bootstrapping, and the last index of Raft's log, all as of one moment. Read one by
// one, they could show a finished bootstrap without its ID, and a peer would then form the cluster under another ID.
func (c *clusterID) withLastIndex(lastIndex func() uint64) (id string, forming bool, last uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last = lastIndex()
	return c.id, c.forming, last
}

// setForming marks the time during which this node bootstraps a cluster. Meanwhile it tells its peers that it is empty.
func (c *clusterID) setForming(forming bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forming = forming
}

// Cluster is the id of the cluster that this node belongs to, "" if it belongs to none or does not know it yet.
func (s *Store) Cluster() string { return s.cluster.get() }

// WaitReason says what an empty node waits for before it can be in a cluster; "" if it does not wait.
func (s *Store) WaitReason() string {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	return s.cluster.waiting
}

// setWaitingReason records the text that WaitReason returns.
func (s *Store) setWaitingReason(what string) {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	s.cluster.waiting = what
}

// setCluster stores the id of this node's cluster for good. It closes Raft's pooled connections, because their handshakes named no cluster. An empty
// or unchanged id does nothing.
func (s *Store) setCluster(id string) error {
	if id == "" || id == s.cluster.get() {
		return nil
	}
	if s.cfg.SetCluster != nil {
		if err := s.cfg.SetCluster(id); err != nil {
			return fmt.Errorf("remember cluster %q: %w", id, err)
		}
	}
	s.cluster.mu.Lock()
	s.cluster.id = id
	s.cluster.mu.Unlock()
	s.trans.CloseStreams()
	return nil
}

// EncodePeer implements raft.Transport.
func (t *transport) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	b := t.NetworkTransport.EncodePeer(id, addr)
	if cluster := t.cluster(); cluster != "" {
		b = append(append(b, clusterMark), cluster...)
	}
	return b
}

// DecodePeer implements raft.Transport.
func (t *transport) DecodePeer(b []byte) raft.ServerAddress {
	addr, _, _ := bytes.Cut(b, []byte{clusterMark})
	return t.NetworkTransport.DecodePeer(addr)
}

// isFromOtherCluster reports whether a message of Raft names another cluster than this node's. A sender that has no cluster yet is accepted.
func (t *transport) isFromOtherCluster(cmd any) bool {
	h, ok := cmd.(raft.WithRPCHeader)
	if !ok {
		return false
	}
	_, theirs, _ := bytes.Cut(h.GetRPCHeader().Addr, []byte{clusterMark})
	own := t.cluster()
	return own != "" && len(theirs) > 0 && own != string(theirs)
}

// learnCluster is a Subscriber that stores the cluster's id from the state. A node lacks the id if its directory was written by a release
// that stored none.
func (s *Store) learnCluster(uint64, time.Time, []state.Change) {
	id := ""
	s.View(func(st *state.State) { id = st.ClusterID() })
	if id == "" || id == s.cluster.get() {
		return
	}
	s.wg.Go(func() {
		if err := s.setCluster(id); err != nil {
			s.log.Error("could not store the cluster's ID, trying again at the next change", "error", err)
		}
	})
}
