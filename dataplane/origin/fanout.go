package origin

import (
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
)

// Each queue copies a message to each of its nodes, and holds it in memory until it is confirmed. To bound that memory, a message that goes
// to many queues (message.Message.FansOut) is sent to only a few of them at a time.

// FanOutPermits lets the attachments of a node take turns with such messages.
type FanOutPermits interface {
	// Take returns a permit for a message of that size, or 0 if the message has to wait. In that case Attachment.Resume is called later.
	Take(size int64) FanOutPermit
	// End gives a permit back, because its message was answered.
	End(FanOutPermit)
}

// FanOutPermit is a permit to have one such message in flight to one queue.
type FanOutPermit uint64

// Resume sends the messages that have waited for a permit. It may cause outputs.
func (a *Attachment) Resume() {
	a.sendPending()
	a.unblock()
}

// acquirePermit reports whether a message may be sent now. A message that goes to many queues needs a permit, which is stored
// in *permit.
func (a *Attachment) acquirePermit(m *message.Message, permit *FanOutPermit) bool {
	if !m.FansOut || a.cfg.FanOutPermits == nil {
		return true
	}
	a.endPermit(permit) // a permit from an earlier session, if any
	*permit = a.cfg.FanOutPermits.Take(protocol.Size(m))
	return *permit != 0
}

// endPermit gives back the permit in *permit, if there is one.
func (a *Attachment) endPermit(permit *FanOutPermit) {
	if *permit != 0 {
		a.cfg.FanOutPermits.End(*permit)
		*permit = 0
	}
}
