package mastership

import (
	"cmp"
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
	// GiveUpOnStandIn is ConfirmAlone after the metadata have not answered AddStandIn in time. It is returned once for each such wait.
	GiveUpOnStandIn
	// GiveUpOnMirror is ConfirmAlone after a joining member has not entered the view in time. It is returned once for each such wait.
	GiveUpOnMirror
)

// SecondCopyWait decides for how long a master that is alone in its view holds confirms back (docs/design/mirroring.md, Confirms). It
// waits once for each member that is joining, and once for the answer to each request for a stand-in. A wait ends when neither its own
// request nor an earlier one (see Admissions) has been admitted for ha-mirror-timeout. The zero value is ready for use.
type SecondCopyWait struct {
	view    uint64            // the view that the other fields belong to; a new view resets them
	request Request           // the request of the latest wait
	until   time.Duration     // the end of the present wait, or 0 if there is none
	asked   bool              // the present wait is for the answer to AddStandIn
	members int               // how many members the queue had at that request
	awaited []protocol.NodeID // the members for which the master waits, or has waited in vain
	offered bool              // the last of awaited has offered its copy, and the master has accepted the offer
	refused bool              // a request for a stand-in has had no effect in time
	overdue Remedy            // how to report the last wait that has timed out, until it is reported; otherwise 0
}

// RequestOrder is the part of a node's Admissions that a waiting master uses.
type RequestOrder interface {
	NewRequest() Request
	LastBefore(Request) time.Duration
}

// SecondCopyInputs is what SecondCopyWait needs to know besides the queue's record.
type SecondCopyInputs struct {
	Now        time.Duration
	Admissions RequestOrder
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
			s.awaited, s.offered, s.asked = append(s.awaited, idOf(m)), false, false
			s.request, s.until = in.Admissions.NewRequest(), in.Now+timeout
		}
	}
	// A stand-in that was added would have changed the number of members.
	unanswered := s.asked && s.members == len(q.Members)
	if s.until != 0 && (unanswered || expected) {
		if in.Now >= s.until {
			s.until = in.Admissions.LastBefore(s.request) + timeout
		}
		if in.Now < s.until {
			return AwaitMirror, s.until
		}
		s.overdue = GiveUpOnMirror
		if unanswered {
			s.overdue = GiveUpOnStandIn
		}
	}
	s.refused, s.asked, s.until = s.refused || unanswered, false, 0
	if s.refused || !in.NodeIsFree() {
		remedy, s.overdue = cmp.Or(s.overdue, ConfirmAlone), 0
		return remedy, 0
	}
	s.asked, s.members = true, len(q.Members)
	s.request, s.until = in.Admissions.NewRequest(), in.Now+timeout
	return AskForStandIn, s.until
}

// Request returns the request of the master's latest wait in the view of q, or 0 if it has not waited in that view.
func (s *SecondCopyWait) Request(q *state.Queue) Request {
	if s.view != q.ViewVersion {
		return 0
	}
	return s.request
}

// AwaitedOffer returns the node of the joining member whose offer to enter the view the master is waiting for, if there is one.
func (s *SecondCopyWait) AwaitedOffer() (node string, ok bool) {
	if s.until == 0 || s.asked || s.offered || len(s.awaited) == 0 {
		return "", false
	}
	return s.awaited[len(s.awaited)-1].Name, true
}

// Offered says that the master has accepted a member's offer to enter the view.
func (s *SecondCopyWait) Offered(member protocol.NodeID) {
	s.offered = s.offered || len(s.awaited) > 0 && s.awaited[len(s.awaited)-1] == member
}

// Answered says that the request for a stand-in is over: the metadata have carried it out or refused it. If they did not answer
// in time, the master has confirmed alone meanwhile, and may ask again now.
func (s *SecondCopyWait) Answered(added bool) {
	s.refused = false
	if !added && s.asked {
		s.asked, s.until = false, 0
	}
}
