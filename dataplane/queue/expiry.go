package queue

import (
	"warren/dataplane/backingqueue"
	"warren/dataplane/message"
)

// Messages expire at the head of the queue, as in RabbitMQ, and never before they had one chance to be delivered: a
// message with a time to live of 0 reaches a consumer that has room.

// stamp gives a publish the queue's time to live.
func (p *Process) stamp(m *message.Message) {
	if p.opt.Log != nil {
		p.stampTime(m, p.now)
		return
	}
	if p.holding() { // until then it is kept as safely as the queue can
		m.Expiry, m.Persistent = p.now+p.opt.Delays.Of(m), true
		return
	}
	if p.set.TTL.Set {
		if at := p.now + p.set.TTL.Value; m.Expiry == 0 || at < m.Expiry {
			m.Expiry = at
		}
	}
	p.expiring = p.expiring || m.Expiry != 0
}

// expired: of what had its chance.
func (p *Process) expired(e *backingqueue.Entry) bool {
	return e.Message.Expiry != 0 && e.Message.Expiry <= p.now && e.Seq < p.tried
}

// expireHeads drops what has expired at the head (of a priority queue: of each level), and notes when the next one will.
func (p *Process) expireHeads() {
	if p.opt.Log != nil {
		p.retain()
		return
	}
	if p.keyed() {
		p.expireRows()
		return
	}
	if p.holding() {
		if p.ready.scanned {
			p.release()
		}
		return
	}
	p.nextExpiry = 0
	if !p.expiring || !p.active() {
		return
	}
	if p.b.Stats().Messages == 0 {
		p.expiring = false
		return
	}
	var rs []backingqueue.Range
	for l := range p.ready.count() {
		for p.active() && p.canDiscard() {
			e, ok := p.peek(l)
			reason, dies := p.doomed(&e)
			if !ok || !dies {
				if ok && e.Message.Expiry != 0 && (p.nextExpiry == 0 || e.Message.Expiry < p.nextExpiry) {
					p.nextExpiry = e.Message.Expiry
				}
				break
			}
			p.popHead(l, e.Seq)
			rs = p.discard(rs, &e, reason)
		}
	}
	p.remove(rs, ReasonExpired)
}

// Wake is when, in Unix milliseconds, the next Flush is due though nothing else happens; 0: never.
func (p *Process) Wake() int64 {
	if p.ending && p.active() {
		return p.endTold + retryUnused
	}
	if !p.delivers() {
		return 0
	}
	at := p.ready.bias.wake(p.nextExpiry)
	if e := p.set.Expires; e.Set && !p.inUse() && (at == 0 || p.lastUse+e.Value < at) {
		at = p.lastUse + e.Value
	}
	if p.lettersUntil > p.now && (at == 0 || p.lettersUntil < at) {
		at = p.lettersUntil
	}
	if len(p.purges) > 0 && (at == 0 || p.purges[0].until < at) {
		at = p.purges[0].until
	}
	return at
}

// retryUnused is how many milliseconds the owner has to delete a queue that is unused or has ended before it is told again.
const retryUnused = 5000

// retryExpiry is after how many milliseconds a queue looks again whose expiry waits for dead letters.
const retryExpiry = 100

// used restarts the queue's own time to live.
func (p *Process) used() { p.lastUse, p.expiredUnused, p.expiringBelow = p.now, false, 0 }

// NoteOutage says until when no client could use the queue. Its own time to live starts again there, as after a promotion.
func (p *Process) NoteOutage(until int64) {
	if until > p.lastUse {
		p.lastUse, p.expiredUnused, p.expiringBelow = until, false, 0
	}
}

// inUse keeps a queue from expiring. As in RabbitMQ, a client that holds a message of a quorum queue counts as its consumer.
func (p *Process) inUse() bool { return p.consumers.count > 0 || p.set.Majority && len(p.unacked) > 0 }

// unused tells that nobody has used the queue for so long that it expires.
func (p *Process) unused() {
	e := p.set.Expires
	if !e.Set || p.inUse() || p.now < p.lastUse+e.Value {
		return
	}
	if p.expiryAwaitsLetters() {
		p.lastUse = p.now - e.Value + retryExpiry
		return
	}
	p.lastUse, p.expiredUnused = p.now-e.Value+retryUnused, true
	p.outs = append(p.outs, Output{Kind: Unused})
}
