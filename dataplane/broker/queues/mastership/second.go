package mastership

import (
	"slices"
	"time"

	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// A confirm for a mirrored queue should mean that two disks have the message. This file decides what a master does when all its mirrors
// have left the view: it holds confirms back while a mirror may still come, and otherwise confirms with one copy rather than block its
// publishers for ever.

// Remedy is what a master does about a confirm that waits for a second copy.
type Remedy uint8

const (
	// AwaitMirror means to wait, because a mirror is about to enter the view, or the master has asked for one.
	AwaitMirror Remedy = iota + 1
	// AskForStandIn means to propose AddStandIn, and to wait.
	AskForStandIn
	// ConfirmAlone means to confirm with one copy, because no second disk is available.
	ConfirmAlone
)

// SecondCopyWait decides for how long a master that is alone in its view holds confirms back (docs/design/mirroring.md, Confirms). It
// waits once for each member that is joining, and once for the answer to each request for a stand-in, each time for at most
// ha-mirror-timeout. The zero value is ready for use.
type SecondCopyWait struct {
	view    uint64            // the view that the other fields belong to; a new view resets them
	until   time.Duration     // the end of the present wait, or 0 if there is none
	asked   bool              // the present wait is for the answer to AddStandIn
	members int               // how many members the queue had at that request
	awaited []protocol.NodeID // the members for which the master waits, or has waited in vain
	refused bool              // a request for a stand-in has had no effect in time
}

// SecondCopyInputs is what SecondCopyWait needs to know besides the queue's record.
type SecondCopyInputs struct {
	Now time.Duration
	// KeptOut reports whether the master itself keeps a mirror out of the view.
	KeptOut func(protocol.NodeID) bool
	// NodeIsFree reports whether a node could take a stand-in.
	NodeIsFree func() bool
}

// Decide is called while a confirm waits. With AwaitMirror and AskForStandIn, it has to be called again at the time until.
func (s *SecondCopyWait) Decide(q *state.Queue, in SecondCopyInputs) (remedy Remedy, until time.Duration) {
	if s.view != q.ViewVersion {
		*s = SecondCopyWait{view: q.ViewVersion}
	}
	timeout := time.Duration(q.Effective.HA().MirrorTimeout) * time.Millisecond
	expected := false
	for _, m := range q.Members {
		if m.State != state.MemberJoining || in.KeptOut(idOf(m)) {
			continue
		}
		expected = true
		if !slices.Contains(s.awaited, idOf(m)) {
			s.awaited, s.asked, s.until = append(s.awaited, idOf(m)), false, in.Now+timeout
		}
	}
	// A stand-in that was added would have changed the number of members.
	unanswered := s.asked && s.members == len(q.Members)
	if in.Now < s.until && (unanswered || expected) {
		return AwaitMirror, s.until
	}
	s.refused, s.asked, s.until = s.refused || unanswered, false, 0
	if s.refused || !in.NodeIsFree() {
		return ConfirmAlone, 0
	}
	s.asked, s.members, s.until = true, len(q.Members), in.Now+timeout
	return AskForStandIn, s.until
}

// Answered says that the request for a stand-in is over: the metadata have carried it out or refused it. If they did not answer
// in time, the master has confirmed alone meanwhile, and may ask again now.
func (s *SecondCopyWait) Answered(added bool) {
	s.refused = false
	if !added && s.asked {
		s.asked, s.until = false, 0
	}
}
