package gm

import "slices"

// This file defines the types that a Group shares with its caller. A Group reports its effects as Outputs. R2, R4 and so on are the
// numbered rules of the protocol's design.

// Member is one incarnation of a node in the ring of one queue. A restarted node is a new member, never the old one again.
type Member struct {
	Node        string
	Incarnation uint64
	JoinIndex   uint64 // Raft index of the entry that brought the member into the view
}

// View is the membership of a group as the metadata Raft group decided it.
type View struct {
	Version uint64   // Raft index of the entry that changed the view: unique, increasing
	Members []Member // in age order: ascending JoinIndex; members of one age have the same order in every view
}

// Class says how a message counts for flow control and persistence.
type Class uint8

const (
	// Bulk uses credit (R10). It counts as persisted at a member when that member's user, the copy of the queue, says so.
	Bulk Class = iota
	// Control uses no credit and counts as persisted when it is received.
	Control
	// Barrier uses no credit and, unlike Control, is persisted only when the member's user says so (NewMaster).
	Barrier
)

// Kind names an Output.
type Kind uint8

const (
	// Send: hand Frame to the link to To. Frames of a group on a link keep their order.
	Send Kind = iota + 1
	// Deliver: message Number of Sender, exactly once, in order. Own messages are delivered too.
	Deliver
	// Progress: every member of the view has received this member's messages up to Received, and has made them durable up to Persisted
	// (R4).
	Progress
	// SenderClosed: no message of Sender above Number will ever be delivered (R8).
	SenderClosed
	// Joined: this member has learned its baselines from its first Start (R9); Baselines holds them.
	Joined
	// BaselineRaised: the baseline of Sender has jumped from From to Number (R9). The messages in between will never be delivered here.
	BaselineRaised
	// Expelled: this member is not in the newest view; nothing follows.
	Expelled
	// WindowOpen: Broadcast of Bulk, refused before with ErrWindowFull, may be tried again.
	WindowOpen
	// ResetLink: the predecessor's link showed a gap (R2, a defect that is counted): re-establish the link to To.
	ResetLink
	// ViewInstalled: View is now this member's view. Number is this member's highest message that was stable (received by all) at that
	// moment. A member that this view adds is guaranteed only the messages above it (R9).
	ViewInstalled
)

// Output is one effect; the caller carries outputs out in the order in which they stand.
type Output struct {
	Kind      Kind
	To        Member   // Send, ResetLink
	Frame     []byte   // Send: encoded, immutable, as is Rest
	Rest      [][]byte // Send: the remaining parts of the frame, so that large bodies need not be copied
	Lazy      bool     // Send: not urgent; it may wait briefly for the next frame to the same member
	Sender    Member   // Deliver, SenderClosed, BaselineRaised
	Number    uint64   // Deliver, SenderClosed, BaselineRaised
	From      uint64   // BaselineRaised
	Class     Class    // Deliver
	Payload   []byte   // Deliver: immutable, may alias the received frame
	Tail      []byte   // Deliver of an own message: what follows Payload (Group.BroadcastParts)
	Received  uint64   // Progress
	Persisted uint64   // Progress
	Baselines []Baseline
	View      View // ViewInstalled
}

// Whole returns the frame of a Send in one piece, joining Frame and Rest.
func (o *Output) Whole() []byte {
	if len(o.Rest) == 0 {
		return o.Frame
	}
	return slices.Concat(o.Frame, slices.Concat(o.Rest...))
}

// Baseline is the number after which a new member receives a sender's messages through the ring.
type Baseline struct {
	Sender Member
	Number uint64
}
