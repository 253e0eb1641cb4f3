package origin

import (
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
)

// Each queue takes a copy of a message on each of its nodes, and holds it in memory until it is safe. So a message that
// goes to many queues (message.Message.FansOut) is sent to a few of them at a time.

// Turns lets the attachments of a node take turns with such messages.
type Turns interface {
	// Take returns the turn of a message of that size, or 0 if it has to wait. Attachment.Resume follows then.
	Take(size int64) Turn
	// End says that the message was answered.
	End(Turn)
}

// Turn is the right to have one message under way.
type Turn uint64

// Resume sends what has waited for its turn. It may cause outputs.
func (a *Attachment) Resume() {
	a.pump()
	a.unblock()
}

// takeTurn reports whether a message may be sent now. A message that goes to many queues needs a turn, which is stored
// in *turn.
func (a *Attachment) takeTurn(m *message.Message, turn *Turn) bool {
	if !m.FansOut || a.cfg.Turns == nil {
		return true
	}
	a.endTurn(turn) // of an earlier session
	*turn = a.cfg.Turns.Take(protocol.Size(m))
	return *turn != 0
}

// endTurn gives back the turn in *turn, if there is one.
func (a *Attachment) endTurn(turn *Turn) {
	if *turn != 0 {
		a.cfg.Turns.End(*turn)
		*turn = 0
	}
}
