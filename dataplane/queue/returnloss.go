package queue

import "warren/dataplane/info"

// One look reads at most so many inherited deliveries, and so many bytes of them, to learn when they expire.
const (
	datedAtOnce      = 1024
	datedBytesAtOnce = 8 << 20
)

// ReturnLoss says what the queue would destroy if its consumers gave back what they hold; nil if they hold nothing.
// routed says whether its dead letters may reach a queue.
func (p *Process) ReturnLoss(routed func() bool) *info.ReturnLoss {
	if !p.active() || len(p.unacked) == 0 {
		return nil
	}
	loss := &info.ReturnLoss{}
	if p.kind != &p.plain || p.set.DeadLetter && (p.set.KeepLetters || routed()) {
		return loss
	}
	loss.Growing = p.set.DeadLetter // a new binding is no event of this queue
	if s := &p.restores.surplus; p.set.Overflow == DropHead {
		messages, bytes := p.excess(len(p.unacked)-s.messages, p.unackedBytes-s.bytes)
		loss.SetOverflow(uint64(len(p.unacked)), int64(messages), bytes)
	}
	if p.plain.expiring {
		p.countExpired(loss)
	}
	return loss
}

func (p *Process) countExpired(loss *info.ReturnLoss) {
	reads, bytes := 0, 0
	for seq, u := range p.unacked {
		if !u.dated && reads < datedAtOnce && bytes < datedBytesAtOnce && p.active() {
			e, _ := p.read(seq)
			reads, bytes = reads+1, bytes+len(e.Message.Body)
			u.dated, u.expiry = true, e.Message.Expiry
			p.unacked[seq] = u
		}
		switch {
		case u.dated && u.expiry == 0:
		case u.dated && u.expiry <= p.now && (u.inherited || p.now.Sub(u.since) >= info.PromptMillis):
			loss.AddExpired(u.node.id.Name, 1)
		default:
			loss.Growing = true
		}
	}
}
