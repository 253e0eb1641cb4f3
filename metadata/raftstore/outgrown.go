package raftstore

import (
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// A disk that was copied while its node was the only member shows no other member whom the node could ask whether the disk is outdated.
// So the node elects itself, and writes entries that its cluster, which has grown since, does not have. The node learns of that only from
// the real leader's requests.

// noticesOutgrownDisk reports whether a message proves that this node's disk is from before its cluster grew, and calls Config.Outgrown
// at the first such message. The only member of a cluster can have no rival in its own term or a later one. The message must not reach
// Raft, which would take the entries of both leaders for one log.
func (s *Store) noticesOutgrownDisk(cmd any) bool {
	if s.outgrown.Load() {
		return true
	}
	req, fromLeader := cmd.(*raft.AppendEntriesRequest)
	if !fromLeader || s.cfg.Outgrown == nil || s.raft.State() != raft.Leader || req.Term < s.raft.CurrentTerm() {
		return false
	}
	address, cluster, _ := strings.Cut(string(req.Addr), string(clusterMark))
	sameCluster := cluster != "" && cluster == s.cluster.get()
	if !sameCluster || !slices.Equal(s.MemberNames(), []string{s.cfg.Self}) {
		return false
	}
	if !s.outgrown.Swap(true) {
		leader := string(req.ID)
		s.cfg.Outgrown(Peer{Name: leader, Addr: strings.TrimPrefix(address, leader+nameMark)})
	}
	return true
}
