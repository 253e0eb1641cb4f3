package queue

import (
	"slices"

	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

// lifetime holds the state that decides when a queue is deleted by its own rules, auto-delete and x-expires. The process does not delete
// the queue itself, but sends an Output to its owner.
type lifetime struct {
	// hadConsumer is set once the queue has had a consumer, and hadConsumerReported once the metadata know that or FirstConsumer was
	// output.
	hadConsumer         bool
	hadConsumerReported bool
	ending              bool       // an auto-delete queue has lost its last consumer, and only waits for its deletion
	expiredUnused       bool       // Unused was output, and nobody has used the queue since
	deleteRequestedAt   clock.Even // when LastConsumerGone was last output
	lastUse             clock.Even
	letterWaitDeadline  clock.Even // deadline of a deletion's wait for dead letters, or 0 if none waits
	expiringBelow       uint64     // the queue's next position when it became due to expire, or 0
}

// deleteRetryMillis is how many milliseconds the owner has to delete a queue that is unused or has ended before it is told
// again.
const deleteRetryMillis = 5000

// expiryRecheckMillis is the interval, in milliseconds, at which a queue whose expiry waits for dead letters checks again.
const expiryRecheckMillis = 100

// noteUse restarts the time after which an unused queue expires (x-expires).
func (p *Process) noteUse() {
	p.lifetime.lastUse, p.lifetime.expiredUnused, p.lifetime.expiringBelow = p.now, false, 0
}

// NoteOutage says that no client could use the queue until the given time. The x-expires period restarts at that time, as after a
// promotion.
func (p *Process) NoteOutage(until clock.Even) {
	if until > p.lifetime.lastUse {
		p.lifetime.lastUse, p.lifetime.expiredUnused, p.lifetime.expiringBelow = until, false, 0
	}
}

// inUse reports whether something keeps the queue from expiring: a consumer, a hold (onHold), or a message that waits for a retry, which no
// client can take. As in RabbitMQ, a client that holds a message of a quorum queue (Settings.Majority) counts as a consumer.
func (p *Process) inUse() bool {
	return p.consumers.count > 0 || (p.set.Majority && len(p.unacked) > 0) || p.retries.count > 0 || p.onHold()
}

// onHold reports whether a restore, an adoption from another cluster or a switch of sites protects this queue from expiring; see Held.
func (p *Process) onHold() bool {
	return p.set.Held != NotHeld && (p.set.Held != HeldIfRestoring || len(p.restores.open) > 0)
}

// reportIfExpired outputs Unused if nobody has used the queue for Settings.Expires, unless dead letters are still leaving. In both cases it
// backdates lastUse so that the queue is due again after a short while: to check on the letters, or to repeat Unused if the owner has not
// deleted the queue.
func (p *Process) reportIfExpired() {
	e := p.set.Expires
	if !e.Set || p.inUse() || p.now < p.lifetime.lastUse.Add(e.Value) {
		return
	}
	if p.expiryAwaitsLetters() {
		p.lifetime.lastUse = p.now.Add(-e.Value) + expiryRecheckMillis
		return
	}
	p.lifetime.lastUse, p.lifetime.expiredUnused = p.now.Add(-e.Value)+deleteRetryMillis, true
	p.outs = append(p.outs, Output{Kind: Unused})
}

// endIfUnused ends an auto-delete queue that has lost its last consumer: from then on it is as good as deleted. It reports whether the
// queue ends. The queue does not end during a seal, in which the cluster itself has closed the consumers, nor during a handover or another
// deletion (mayDeliver), nor while it waits for dead letters.
func (p *Process) endIfUnused() bool {
	if p.opt.AutoDelete && p.lifetime.hadConsumer && p.consumers.count == 0 && p.set.Held != HeldBySeal && p.mayDeliver() && !p.awaitsLetters() {
		p.lifetime.ending = true
		p.requestAutoDelete()
	}
	return p.lifetime.ending
}

// forgetConsumers makes an auto-delete queue wait for its first consumer again. It is called at the beginning and at the end of a seal, in
// which the cluster disconnects all clients for a switch of sites. Those consumers have not left by their own will, so the queue must still
// be there when they come back. The metadata forget the consumers too, and refuse a deletion that was under way.
func (p *Process) forgetConsumers() {
	p.lifetime.hadConsumer = p.consumers.count > 0
	p.opt.HadConsumers, p.lifetime.hadConsumerReported, p.lifetime.ending = false, false, false
}

// requestAutoDelete asks the owner to delete an auto-delete queue that has lost its last consumer.
func (p *Process) requestAutoDelete() {
	p.lifetime.deleteRequestedAt = p.now
	p.outs = append(p.outs, Output{Kind: LastConsumerGone})
}

// A dead letter stays in its queue until its targets have it, so it would be deleted with the queue. Consumers often reject a message and
// leave at once, which deletes an exclusive or auto-delete queue. Every deletion therefore waits for the letters in flight, even if their
// target has not answered yet. It waits for a target that is down or refuses only with Settings.KeepLetters, because a connection may have
// many other queues to delete one after another.

// lettersTimeout is how many milliseconds a deletion waits for dead letters. The limit is needed because new letters may keep coming.
const lettersTimeout = 5000

// awaitsLetters reports whether the queue's deletion has to wait for dead letters now. The first call that finds
// letters under way starts the timeout.
func (p *Process) awaitsLetters() bool {
	if !p.letters.underWay() {
		return false
	}
	if p.lifetime.letterWaitDeadline == 0 || p.now >= p.lifetime.letterWaitDeadline+lettersTimeout {
		// No deletion has waited yet, or the last one that waited did not happen and is long past.
		p.lifetime.letterWaitDeadline = p.now + lettersTimeout
	}
	return p.now < p.lifetime.letterWaitDeadline
}

// expiryAwaitsLetters is awaitsLetters for a queue that is about to expire. No client waits for an expiry, so the timeout restarts whenever
// a message that the queue holds now has been dead-lettered (see extendExpiryWait).
func (p *Process) expiryAwaitsLetters() bool {
	if p.lifetime.expiringBelow == 0 {
		p.lifetime.expiringBelow = p.b.Stats().NextSeq
	}
	return p.awaitsLetters()
}

// extendExpiryWait renews the timeout of a queue that waits to expire, when the letter of a message that it had at that
// time has reached its targets. It does not while a call waits, which may be a client's deletion.
func (p *Process) extendExpiryWait(seq uint64) {
	if seq < p.lifetime.expiringBelow && len(p.calls) == 0 {
		p.lifetime.letterWaitDeadline = p.now + lettersTimeout
	}
}

// endsQueue says whether a call would end the queue, or freeze it for its deletion.
func (p *Process) endsQueue(m *protocol.Call) bool {
	return m.Op == protocol.OpPrepareDelete || (m.Op == protocol.OpCancel && p.opt.AutoDelete && p.consumers.count == 1)
}

// aboutToGo says whether an auto-delete queue's last consumer has left, or waits to leave. A declaration must not find
// such a queue: it waits for the deletion, and then makes a new one.
func (p *Process) aboutToGo() bool {
	if !p.opt.AutoDelete || !p.lifetime.hadConsumer {
		return false
	}
	return p.consumers.count == 0 || slices.ContainsFunc(p.calls, func(c pendingCall) bool {
		return c.call.Op == protocol.OpCancel && p.endsQueue(c.call) && p.due(&c)
	})
}
