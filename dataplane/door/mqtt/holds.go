package mqtt

import (
	"time"

	"warren/dataplane/message"
)

// holdPause is the time between two attempts to store a message with QoS 2.
const holdPause = 100 * time.Millisecond

// hold is a message with QoS 2 of a lasting session, which the device's memory keeps until its PUBREL.
type hold struct {
	id      uint16
	seq     uint64 // of its answer
	message message.Message
}

// refusedHolds are the messages that the device's memory has refused, usually because earlier ones wait for a full queue. Their PUBRECs
// are held back until they are stored, which slows the client. A PUBREC with a reason code would lose them: widespread libraries ignore
// that code. Their order does not matter, since the PUBRELs decide it. The outbox's lock guards them.
type refusedHolds struct {
	waiting []hold
	timer   *time.Timer // nil while no attempt is planned
	warned  bool
}

// hold has a message stored, and confirms it then. If it is a probe, its success lets all waiting messages try again.
func (o *outbox) hold(h hold, probe bool) {
	o.conn.device.Hold(h.id, h.message, func(stored bool) {
		if !stored {
			o.holdLater(h)
			return
		}
		o.Confirm([]uint64{h.seq}, true)
		if probe {
			o.holdAgain(false)
		}
	})
}

func (o *outbox) holdLater(h hold) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.phase == closed {
		return
	}
	all := &o.answers.holds
	all.waiting = append(all.waiting, h)
	if all.timer == nil {
		all.timer = time.AfterFunc(holdPause, func() { o.holdAgain(true) })
	}
	if !all.warned {
		all.warned = true
		o.conn.client.Log.Warn("messages with QoS 2 are held back", "client_id", o.conn.id,
			"reason", "one of their queues is full or down, or the sessions cannot be stored")
	}
}

// holdAgain repeats one waiting message as a probe, or else all of them.
func (o *outbox) holdAgain(probe bool) {
	o.mu.Lock()
	all := &o.answers.holds
	again := all.waiting
	if probe {
		all.timer, again = nil, again[:min(1, len(again))]
	}
	all.waiting = append([]hold(nil), all.waiting[len(again):]...)
	o.mu.Unlock()
	for _, h := range again {
		o.hold(h, probe)
	}
}

func (all *refusedHolds) giveUp() {
	all.waiting = nil
	if all.timer != nil {
		all.timer.Stop()
	}
}
