package raftstore

import (
	"crypto/rand"
	"encoding/binary"
	"slices"
	"sync"

	"warren/metadata/state"
)

// requestNumbers gives each proposal of this process a state.Request, by which the state recognises a repeated copy of the proposal.
// The zero value is ready for use.
type requestNumbers struct {
	mu      sync.Mutex
	current *session // nil before the first proposal
}

// session is a series of numbered proposals under one random ID.
type session struct {
	id       uint64
	last     uint64   // the number of the newest proposal
	inFlight []uint64 // the numbers of the proposals that may still be repeated, ascending
}

// begin numbers a new proposal. The caller calls end when it will not repeat the proposal any more.
//
// The state remembers only state.RequestWindow results of a session. If one more proposal could push a slow one out of that window,
// begin opens a new session, so that the slow proposal is still executed exactly once and no other has to wait for it.
func (n *requestNumbers) begin() (req state.Request, end func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.current == nil || n.current.windowIsFull() {
		n.current = &session{id: newSessionID()}
	}
	s := n.current
	s.last++
	seq := s.last
	s.inFlight = append(s.inFlight, seq)
	return state.Request{Session: s.id, Seq: seq, Lowest: s.inFlight[0]}, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if i, ok := slices.BinarySearch(s.inFlight, seq); ok {
			s.inFlight = slices.Delete(s.inFlight, i, i+1)
		}
	}
}

// windowIsFull reports whether the oldest proposal in flight and all later ones are as many as the state remembers.
func (s *session) windowIsFull() bool {
	return len(s.inFlight) > 0 && s.last-s.inFlight[0]+1 >= state.RequestWindow
}

// newSessionID returns a random number other than 0.
func newSessionID() uint64 {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		panic(err) // crypto/rand never fails on the systems that Go supports
	}
	return max(binary.BigEndian.Uint64(b[:]), 1)
}
