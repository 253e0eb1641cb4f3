package queue

import "warren/dataplane/base/info"

// ReturnLoss returns which messages the queue would destroy, by length limits or expiry, if its consumers requeued all that they hold.
// Unacknowledged messages neither count towards a length limit nor expire, so merely disconnecting consumers can destroy messages. The
// owner reports the forecast with the queue's figures. It is nil if the consumers hold nothing. route reports whether the queue's dead
// letters may reach a queue, and names those target queues that have a length limit.
func (p *Process) ReturnLoss(route func() (routed bool, bounded []string)) *info.ReturnLoss {
	if !p.active() || p.outstanding() == 0 {
		return nil
	}
	loss := &info.ReturnLoss{}
	// Only a plain queue delivers to consumers, unlike a table, a delay line or a stream. With KeepLetters, dead letters wait for their
	// targets, so none is lost.
	if p.kind != &p.plain || (p.set.DeadLetter && p.set.KeepLetters) {
		return loss
	}
	// plain.expiring says that the queue may have messages that expire. Dead letters that reach only queues without a length limit are
	// safe.
	if canDie := p.hasLengthLimit() || p.plain.expiring; canDie && p.set.DeadLetter {
		routed, bounded := route()
		if routed && len(bounded) == 0 {
			return loss
		}
		loss.Bounded = bounded
		loss.Growing = true // the result may change unnoticed, since this queue is not told of new bindings
	}
	// The surplus is by how much the length limits are raised after a restore or a switch of sites.
	if s := &p.restores.surplus; p.set.Overflow == DropHead {
		messages, bytes := p.excess(p.outstanding()-s.messages, p.unackedBytes-s.bytes)
		loss.SetOverflow(uint64(p.outstanding()), int64(messages), bytes)
	}
	if p.plain.expiring {
		p.countExpired(loss)
	}
	return loss
}

// countExpired adds to loss the outstanding messages whose time to live has run out, and which would die if they were
// given back. It sets Growing if others may follow. The expiry of a message that an earlier master delivered is read
// from the store, a limited number in each call.
func (p *Process) countExpired(loss *info.ReturnLoss) {
	reads, bytes := 0, 0
	mayRead := func() bool {
		return !p.opt.checkReached("DatedReads", reads >= p.opt.DatedReads) && !p.opt.checkReached("DatedBytes", bytes >= p.opt.DatedBytes)
	}
	for seq, u := range p.unacked {
		if !u.expiryKnown && p.active() && mayRead() {
			e, _ := p.read(seq)
			reads, bytes = reads+1, bytes+len(e.Message.Body)
			u.expiryKnown, u.expiry = true, e.Message.Expiry
			p.unacked[seq] = u
		}
		switch {
		case u.expiryKnown && u.expiry == 0: // the message never expires
		// A message that was delivered less than info.FastConsumerMillis ago does not count yet, because under a very short time to live
		// even a fast consumer always holds some expired ones. An inherited delivery is from an earlier term, and so older than since says.
		case u.expiryKnown && u.expiry <= p.now && (u.inherited || p.now.Sub(u.since) >= info.FastConsumerMillis):
			loss.AddExpired(u.node.id.Name, 1)
		default:
			loss.Growing = true
		}
	}
}
