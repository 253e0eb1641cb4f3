package raftstore

import "github.com/hashicorp/raft"

// The keys under which hashicorp/raft stores a vote, in this order.
const (
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// orderedVotes stores the candidate of a vote before its term. Raft stores the term first, so a crash between the two writes would leave
// the new term with the previous candidate, who would then get the vote however short its log is. Only Raft's main loop writes.
type orderedVotes struct {
	raft.StableStore
	term uint64 // term of the vote, held back until its candidate is stored; 0 if it was stored directly
}

// SetUint64 implements raft.StableStore. A node's first vote keeps Raft's order, which repairStable expects.
func (v *orderedVotes) SetUint64(key []byte, value uint64) error {
	if string(key) == voteTermKey {
		if _, err := v.GetUint64(key); err == nil {
			v.term = value
			return nil
		}
	}
	return v.StableStore.SetUint64(key, value)
}

// Set implements raft.StableStore.
func (v *orderedVotes) Set(key, value []byte) error {
	err := v.StableStore.Set(key, value)
	if err != nil || string(key) != voteCandidateKey || v.term == 0 {
		return err
	}
	return v.StableStore.SetUint64([]byte(voteTermKey), v.term)
}
