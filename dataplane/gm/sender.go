package gm

import "math"

// This file has the state that a member of the ring keeps for each sender. R3, R8 and the like are the rules of design/gm.md. Messages
// arrive from the predecessor, and stay in a log until they are stable. The member returns flow-control credit to the predecessor for each
// message that it has both forwarded and persisted. A sender that has left the view is closed: a token goes round the ring, by which the
// members agree on the sender's last message.

// senderState says whether a sender is in the view, or else how far its closing has come.
type senderState uint8

const (
	stateMember     senderState = iota
	stateClosing                // has left the view; its last message is not agreed yet (R8)
	stateRemembered             // closed, but not all members are known to have its SenderClosed (R8)
	stateForgotten              // only log entries and Group.pastViews still point to it
)

// held is a message that has yet to be persisted here, or whose credit has yet to be returned to the predecessor.
type held struct {
	num    uint64
	credit int64 // bytes owed to the predecessor: none for own messages and for classes without credit
}

// sender is a member's record of one sender's messages ("State of a member" in design/gm.md). recv, stable and persisted are the highest
// numbers that are received here, known to be received by all members, and durable here.
type sender struct {
	id    Member
	index int // position in the view; -1 if it is not in the view
	state senderState

	recv, stable, persisted uint64

	predReported       bool // the predecessor has reported predRecv and predPers in this view (R3)
	predRecv, predPers uint64
	progressSent       bool // sentRecv and sentPers were sent to the successor in this view, since the last Start (R3)
	sentRecv           uint64
	sentPers           uint64
	awaited            uint64 // the receipt of this number is reported without waiting for the disk
	forwardedUpTo      uint64 // messages up to here need not be sent to the successor
	stableDirty        bool   // the new value of stable has yet to be forwarded
	stableSent         uint64 // the highest value of stable that was forwarded
	userPersisted      uint64 // highest number given to Persisted
	lastDurable        uint64 // the newest Bulk or Barrier message that is persisted here
	queue              []held // in order of numbers; [0,owed) is finished, [owed,durable) is durable but not forwarded
	owed, durable      int
	first, last        *entry  // the sender's oldest and newest entries in the log
	logged             int     // the number of those entries
	closer             *sender // in stateRemembered: who broadcast its SenderClosed, whose number is closedAt
	closedAt           uint64
	token              bool // tokMin and tokMax hold this view's latest closing token (R8)
	tokMin, tokMax     uint64
	tokenInFlight      bool   // at the closer (the oldest member): the token is going round the ring
	recvAtTokenStart   uint64 // at the closer: recv when the token was started
	listed             bool   // temporary mark while a Start or Closing frame is processed
}

// refreshPersisted recomputes persisted, the number up to which all messages are durable, and reports whether it has risen. A Control
// message counts as persisted only when the messages before it are.
func (s *sender) refreshPersisted() bool {
	for s.durable < len(s.queue) && s.queue[s.durable].num <= s.userPersisted {
		s.lastDurable = s.queue[s.durable].num
		s.durable++
	}
	p := s.recv
	if s.durable < len(s.queue) {
		p = s.queue[s.durable].num - 1
	}
	if p <= s.persisted {
		return false
	}
	s.persisted = p
	return true
}

// forwarded returns the highest number that need not be sent to the successor any more, because it was sent or is no longer in the log.
func (s *sender) forwarded() uint64 {
	if s.first == nil {
		return math.MaxUint64
	}
	return max(s.forwardedUpTo, s.first.num-1)
}

// takeCredit returns the credit of the messages that are now both forwarded and persisted (R10), and removes them from queue.
func (s *sender) takeCredit() int64 {
	var n int64
	if s.owed < s.durable {
		f := s.forwarded()
		for s.owed < s.durable && s.queue[s.owed].num <= f {
			n += s.queue[s.owed].credit
			s.owed++
		}
	}
	switch {
	case s.owed == 0:
	case s.owed == len(s.queue):
		s.queue, s.owed, s.durable = s.queue[:0], 0, 0
	case s.owed >= 64 && s.owed*2 >= len(s.queue): // compacts only when most of the slice is finished
		k := copy(s.queue, s.queue[s.owed:])
		s.queue, s.durable, s.owed = s.queue[:k], s.durable-s.owed, 0
	}
	return n
}

// setBaseline sets the baseline: all messages up to the given number count as received, stable and persisted (R9).
func (s *sender) setBaseline(to uint64) {
	s.recv, s.stable = to, to
	s.userPersisted = max(s.userPersisted, to)
	s.persisted = max(s.persisted, to)
	s.refreshPersisted()
}

// newView resets the state that is valid for only one view (R3, R8). Both arguments are false, except in tests that break a rule on
// purpose.
func (s *sender) newView(keepWatermarks, keepToken bool) {
	if !keepWatermarks {
		s.predReported, s.predRecv, s.predPers = false, 0, 0
	}
	s.progressSent = false
	if !keepToken {
		s.token = false
	}
	s.tokenInFlight = false
}
