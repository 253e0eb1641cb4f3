package mqtt

import (
	"time"

	"warren/dataplane/message"
)

// storeRetryInterval is the time between two attempts to store a message with QoS 2.
const storeRetryInterval = 100 * time.Millisecond

// hold is a QoS 2 message from the client of a persistent session. It is stored in the replicated session state (door.SessionStore) until
// its PUBREL.
type hold struct {
	id      uint16
	seq     uint64 // the sequence number of its PUBREC in answers
	message message.Message
}

// storeRetries retries the messages that could not be stored, usually because earlier ones wait for a full queue. Their PUBRECs are delayed
// until they are stored, which slows the client down. A PUBREC with an error code would lose them, because common client libraries ignore
// that code. Their order does not matter, since the PUBRELs decide it. The outbox's lock guards the fields.
type storeRetries struct {
	waiting []hold
	timer   *time.Timer // nil while no attempt is planned
	warned  bool
}

// hold stores a message, and then confirms it. While storing fails, the timer retries only one message at a time, with probe set. If that
// one is stored, all waiting messages are retried.
func (o *outbox) hold(h hold, probe bool) {
	o.conn.device.Hold(h.id, h.message, func(stored bool) {
		if !stored {
			o.scheduleStoreRetry(h)
			return
		}
		o.Confirm([]uint64{h.seq}, true)
		if probe {
			o.retryStores(false)
		}
	})
}

// scheduleStoreRetry queues a refused message, and schedules a retry.
func (o *outbox) scheduleStoreRetry(h hold) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.phase == closed {
		return
	}
	all := &o.answers.holds
	all.waiting = append(all.waiting, h)
	if all.timer == nil {
		all.timer = time.AfterFunc(storeRetryInterval, func() { o.retryStores(true) })
	}
	if !all.warned {
		all.warned = true
		o.conn.client.Log.Warn("messages with QoS 2 are held back", "client_id", o.conn.id,
			"reason", "one of their queues is full or down, or the sessions cannot be stored")
	}
}

// retryStores retries one waiting message if probe is set, and otherwise all of them.
func (o *outbox) retryStores(probe bool) {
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

// giveUp drops the waiting messages, and cancels the next attempt.
func (all *storeRetries) giveUp() {
	all.waiting = nil
	if all.timer != nil {
		all.timer.Stop()
	}
}
