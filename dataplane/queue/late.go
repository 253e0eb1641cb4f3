package queue

import "warren/dataplane/storage/backingqueue"

// A late message is one of the queue's messages whose body this master lacks, because a disk has lost it or an unsynchronised mirror was
// promoted. The Backing knows its position (Backing.NextMissing), and fetches the body from another copy, perhaps much later
// (recovery.md, Messages that return).
//
// A late message is never delivered and does not count among the queue's messages. Otherwise the ordinary code applies to it: a node may
// report that it holds the message, and may then acknowledge, requeue or reject it, and a purge removes it. A message that must die gets a
// death mark, which survives failovers, and is dead-lettered or dropped when its body has arrived.

// late counts the late messages that are not waiting to become ready.
type late struct {
	outstanding int // those in Process.unacked
	dead        int // those with a death mark
	// cursor is a position below which every late message is outstanding or dead.
	cursor uint64
}

// isLate reports whether the message at a position is late.
func (t *term) isLate(seq uint64) bool {
	at, ok := t.b.NextMissing(seq)
	return ok && at == seq
}

// outstanding is the number of the queue's messages that are delivered and not settled.
func (p *Process) outstanding() int { return len(p.unacked) - p.late.outstanding }

// lateWaiting is the number of late messages that will be ready when their bodies have arrived.
func (p *Process) lateWaiting() int {
	if !p.active() {
		return 0
	}
	return max(0, p.b.MissingCount()-p.late.outstanding-p.late.dead)
}

// statsWithLate returns the statistics of the store, with a count and a span of positions that include the late messages.
func (p *Process) statsWithLate() backingqueue.Stats {
	stats := p.b.Stats()
	if seq, anyLate := p.b.NextMissing(0); anyLate {
		if stats.Messages == 0 || seq < stats.FirstSeq {
			stats.FirstSeq = seq
		}
		stats.Messages, stats.LastSeq = stats.Messages+p.b.MissingCount(), stats.NextSeq-1
	}
	return stats
}

// MissingChanged implements Events. It counts the late messages anew.
func (p *Process) MissingChanged() {
	p.late = late{}
	if !p.active() {
		return
	}
	p.order.missingChanged()
	if _, any := p.b.NextMissing(0); !any {
		return
	}
	for seq := range p.unacked {
		if p.isLate(seq) {
			p.late.outstanding++
		}
	}
	for seq := range p.b.DeathMarks() {
		if p.isLate(seq) {
			p.late.dead++
		}
	}
}

// isDeadLate reports whether the message at a position is late, and has a death mark.
func (p *Process) isDeadLate(seq uint64) bool {
	return p.late.dead > 0 && p.b.Returns(seq) > DeathMark && p.isLate(seq)
}

// condemnLate gives a late message a death mark, unless it has one. The mark is stable with the next removal.
func (p *Process) condemnLate(seq uint64, reason Reason) {
	if p.letters.mark(seq, reason) {
		p.late.dead++
		p.letters.countDeaths(reason, p.set.DeadLetter, 1)
	}
}

// trimLate applies a length limit that drops the head to the late messages that are ahead of all ready ones. Other late messages wait
// until their bodies have arrived, so that no message is ever dropped for the sake of one that may never come.
func (p *Process) trimLate() {
	waiting := p.lateWaiting()
	if waiting == 0 || p.ready.closed || !p.dropsHead() || !p.exceedsRaisedLimits(waiting, 0) {
		return
	}
	end, dead := p.ready.lowestHead(), p.late.dead
	for waiting > 0 && p.exceedsRaisedLimits(waiting, 0) {
		seq, ok := p.b.NextMissing(p.late.cursor)
		if !ok || seq >= end {
			break
		}
		p.late.cursor = seq + 1
		if _, held := p.unacked[seq]; !held {
			p.condemnLate(seq, ReasonDropped)
			waiting = p.lateWaiting()
		}
	}
	if p.late.dead > dead {
		p.progress.lastOverflowAt = p.now
		p.remove(barrierRanges(), ReasonDropped)
	}
}

// bodiesArrived gives messages that were late the state that they have reached meanwhile. Any other becomes ready.
func (p *Process) bodiesArrived(rs []backingqueue.Range) {
	var dropped [ReasonTaken + 1][]backingqueue.Range // by the reason in the death mark
	for _, g := range rs {
		for seq := g.First; seq <= g.Last; seq++ {
			u, held := p.unacked[seq]
			dead := p.b.Returns(seq) > DeathMark
			if dead {
				p.late.dead--
			}
			switch {
			case held:
				p.late.outstanding--
				u.size, u.expiryKnown = p.b.BodySize(seq), false
				p.hold(seq, u)
			case dead && p.set.DeadLetter:
				p.letters.add(seq, pendingLetter{reason: p.letters.reasonOf(seq), size: p.b.BodySize(seq)})
			case dead:
				reason := min(p.letters.reasonOf(seq), ReasonTaken)
				dropped[reason] = addRange(dropped[reason], seq)
			case p.b.RetryTime(seq) > p.now && !p.retries.has(seq):
				p.retries.add(seq, p.b.RetryTime(seq))
			}
		}
	}
	for reason, rs := range dropped {
		p.removeAs(rs, ReasonDropped, Reason(reason).cause())
	}
}
