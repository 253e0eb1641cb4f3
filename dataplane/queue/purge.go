package queue

import (
	"slices"

	"warren/dataplane/storage/backingqueue"
)

// This file carries out queue.purge. The messages are removed at once, but the client gets its answer only when no failure can bring them
// back. That needs the removal on the disks of the present copies, and also covers absent copies, which still hold the messages: the purge
// is recorded in the metadata (PurgeRecorder), and the owner dismisses the reserve, so that none of its members can continue the queue.

// purgeAnswer is the pending reply to a purge. It waits until the removal op is on the disks of the present copies, so that no crash brings
// back messages that were reported as purged.
type purgeAnswer struct {
	node        *node
	session, id uint64
	messages    int
	op          Op
	// unrecorded is the purge's number while the PurgeRecorder has yet to record it, and otherwise 0.
	unrecorded uint64
}

// PurgeRecorder records purges for the copies that are away, so that these copies bring no purged message back.
type PurgeRecorder interface {
	// RecordPurge is called right after a purge. If the purge has to be recorded, it returns a number above 0, and the purge is
	// answered only after Process.PurgeRecorded. The numbers grow.
	RecordPurge() (number uint64)
}

// servePurge purges the queue for the call id of a node. The answer waits until the removal is on the disks.
func (p *Process) servePurge(n *node, id uint64) {
	messages := p.purge(p.kind.overdue()...) // a delay queue spares the due messages that it has yet to forward
	// A planned move has to wait until the node has the answer, or the next master would purge again (handover.go).
	n.sent.answers = true
	var unrecorded uint64
	if p.opt.Purges != nil && p.active() {
		unrecorded = p.opt.Purges.RecordPurge()
	}
	// A purge that finds nothing waits too, because it may repeat a purge that is not on the disks yet.
	p.purges = append(p.purges, purgeAnswer{n, n.session, id, messages, p.lastOp, unrecorded})
	p.answerPurges()
}

// PurgeRecorded says that the queue's record has the purge with that number, which includes all earlier ones.
func (p *Process) PurgeRecorded(number uint64) {
	for i := range p.purges {
		if p.purges[i].unrecorded <= number {
			p.purges[i].unrecorded = 0
		}
	}
	p.answerPurges()
}

// PurgeStored reports whether the oldest purge that has had no answer is on the disks of the view. A purge does not wait for more copies to
// be synchronised, as acknowledgements do (withholdsAckRelease), so stableWithheld counts too.
func (p *Process) PurgeStored() bool {
	return len(p.purges) > 0 && p.active() && p.purges[0].op <= max(p.stable, p.stableWithheld)
}

// answerPurges answers the purges that are on the disks of the present copies. If absent copies (the reserve) could bring the messages
// back, Settings.Dismissible is set, and answerPurges waits until the Process's owner has dismissed those copies. It does not wait for
// their return, since a purge is also the remedy for a full disk that keeps them out.
func (p *Process) answerPurges() {
	for p.PurgeStored() && !p.set.Dismissible && p.purges[0].unrecorded == 0 {
		a := p.purges[0]
		p.purges = p.purges[1:]
		if a.node.open && a.node.session == a.session {
			p.reply(a.node, a.id, 0, a.messages)
		}
	}
}

// purge removes the messages that are ready or wait for a retry, except those at the positions spared, and also the
// dead letters that restores hold back. It returns how many it removed, without the late messages, which go too.
func (p *Process) purge(spared ...uint64) int {
	p.purgedEpoch = p.epoch
	letters := p.letters.purgeHeld(func(*openRestore) bool { return true })
	return letters + p.purgeReady(spared)
}

// purgeReady removes all messages except those in spared, the outstanding ones, those that this Flush delivers without acknowledgement,
// pending dead letters, and those that an operator is moving. It removes the ranges between these, so it reads no message. It returns how
// many it removed.
func (p *Process) purgeReady(spared []uint64) int {
	stats, withLate := p.b.Stats(), p.statsWithLate()
	count := p.length() - len(spared)
	first, last := withLate.FirstSeq, withLate.LastSeq
	if _, anyLate := p.b.NextMissing(0); anyLate {
		defer p.MissingChanged()
		for seq := range p.b.DeathMarks() {
			if p.set.DeadLetter && p.isLate(seq) {
				spared = append(spared, seq)
			}
		}
	} else if count == 0 {
		return 0
	}
	held := make([]uint64, 0, len(p.unacked)+p.letters.count()+p.drops.messages+len(spared))
	held = append(held, spared...)
	for _, r := range p.drops.ranges {
		for seq := r.First; seq <= r.Last; seq++ {
			held = append(held, seq)
		}
	}
	for seq := range p.unacked {
		held = append(held, seq)
	}
	for seq, d := range p.letters.all() {
		d.passed = true // the ready list skips this position, so a put-back must insert it again
		held = append(held, seq)
	}
	slices.Sort(held)
	var rs []backingqueue.Range
	for _, seq := range held {
		if seq > first {
			rs = append(rs, backingqueue.Range{First: first, Last: seq - 1})
		}
		first = max(first, seq+1)
	}
	if first <= last {
		rs = append(rs, backingqueue.Range{First: first, Last: last})
	}
	p.ready.purged(stats.LastSeq)
	p.remove(rs, ReasonPurged)
	p.countPurged(count)
	p.kind.purged()
	return count
}
