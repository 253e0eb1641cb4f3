package queue

import (
	"slices"

	"warren/dataplane/queue/protocol"
)

// A dead letter stays in its queue until its targets have it, so it would be deleted with the queue. Consumers often reject a message and
// leave at once, which ends an exclusive or auto-delete queue. Every deletion therefore waits for the letters that are on their way, also to
// a silent target. Only a queue that keeps its letters waits for a target that is down or refuses: a connection may end many others in turn.

// lettersPatience is how many milliseconds a deletion waits for dead letters; new ones may come for ever.
const lettersPatience = 5000

func (p *Process) lettersUnderWay() bool {
	return p.unsentLetters.Len() > 0 || p.lettersOut > 0 || p.lettersAwaited || p.set.KeepLetters && len(p.deadLetters) > 0
}

// LettersAwaited says whether parked letters are on their way to a target that is only silent. It reports whether that is news, after which
// the owner flushes again.
func (p *Process) LettersAwaited(awaited bool) (changed bool) {
	changed, p.lettersAwaited = p.lettersAwaited != awaited, awaited
	return changed
}

// awaitsLetters says whether the queue's deletion has to wait now. The first call that says so starts the patience.
func (p *Process) awaitsLetters() bool {
	if !p.lettersUnderWay() {
		return false
	}
	if p.lettersUntil == 0 || p.now >= p.lettersUntil+lettersPatience { // the deletion that has waited then did not happen
		p.lettersUntil = p.now + lettersPatience
	}
	return p.now < p.lettersUntil
}

// expiryAwaitsLetters is awaitsLetters for a queue that is about to expire. No client waits for that, so the patience begins anew with each
// letter of the messages that the queue has now.
func (p *Process) expiryAwaitsLetters() bool {
	if p.expiringBelow == 0 {
		p.expiringBelow = p.b.Stats().NextSeq
	}
	return p.awaitsLetters()
}

// letterArrived renews the patience of an expiry.
func (p *Process) letterArrived(seq uint64) {
	if seq < p.expiringBelow && len(p.calls) == 0 {
		p.lettersUntil = p.now + lettersPatience
	}
}

// deletes says whether a call would end the queue, or freeze it for its deletion.
func (p *Process) deletes(m *protocol.Call) bool {
	return m.Op == protocol.OpPrepareDelete || m.Op == protocol.OpCancel && p.opt.AutoDelete && p.consumers.count == 1
}

// aboutToGo says whether an auto-delete queue's last consumer has left, or waits to leave. A declaration must not find such a queue: it
// waits for the deletion, and then makes a new one.
func (p *Process) aboutToGo() bool {
	if !p.opt.AutoDelete || !p.had {
		return false
	}
	return p.consumers.count == 0 || slices.ContainsFunc(p.calls, func(c pendingCall) bool {
		return c.call.Op == protocol.OpCancel && p.deletes(c.call) && p.due(&c)
	})
}
