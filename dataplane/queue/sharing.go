package queue

import (
	"warren/dataplane/base/deque"
	"warren/dataplane/queue/protocol"
)

// While the replication ring is full, the senders with waiting messages take turns: each node's publishers, each node's dead letters, and a
// restore. A turn is worth Limits.TurnBytes. A sender that overdraws its turn with a large message pays for that with its next turns. This
// is deficit round robin.

// sender is a source of work that waits for room in the ring.
type sender interface {
	waits() bool
	// takeNext tries to store the first waiting message, and returns its size.
	takeNext(p *Process) (bytes int64, result storeResult)
}

// line holds one node's publishes or dead letters that have arrived and could not be stored yet.
type line struct {
	deque.Deque[protocol.PublishItem]
	balance int64 // bytes that are left of its turn
}

// takeFirst offers the first item of a node's line to the function take, and removes the item if take has handled it. It returns the item's
// size and take's result.
func (l *line) takeFirst(n *node, take func(*node, *protocol.PublishItem) storeResult) (int64, storeResult) {
	size := protocol.Size(&l.At(0).Message)
	result := take(n, l.At(0))
	if result == publishHandled {
		l.Pop()
	}
	return size, result
}

type (
	// publishesOf and lettersOf make senders of a node's waiting publishes and of its waiting dead letters.
	publishesOf node
	lettersOf   node
)

func (n *publishesOf) waits() bool { return n.held.Len() > 0 }
func (n *lettersOf) waits() bool   { return n.heldLetters.Len() > 0 }

func (n *publishesOf) takeNext(p *Process) (int64, storeResult) {
	return n.held.takeFirst((*node)(n), p.storeChannelPublish)
}

func (n *lettersOf) takeNext(p *Process) (int64, storeResult) {
	return n.heldLetters.takeFirst((*node)(n), p.storeIncomingLetter)
}

// heldRestore holds the messages of a Restore.Append that have found the ring full. The restore sees in its State how many of them
// were taken later, and offers the others again.
type heldRestore struct {
	restore  Restore
	first    uint64 // the number of messages[0]
	messages []RestoreMessage
	balance  int64
}

func (h *heldRestore) waits() bool { return len(h.messages) > 0 }

func (h *heldRestore) takeNext(p *Process) (int64, storeResult) {
	next := h.messages[:1]
	if !p.mayDeliver() || p.handingOver || p.tooFewInSync || h.restore.RoomFor(next) == 0 {
		return 0, isWaiting
	}
	taken, err := h.restore.store(h.first, next)
	switch {
	case err != nil: // the next Append reports it
		h.messages = nil
		return 0, isWaiting
	case taken == 0:
		return 0, ringFull
	}
	h.first++
	h.messages = h.messages[min(1, len(h.messages)):]
	return protocol.Size(&next[0].Message), publishHandled
}

// senders returns how many senders take turns: the dead letters and the publishes of each node in p.peers, and one restore. p.turn counts
// through them in that order.
func (p *Process) senders() int { return 2*len(p.peers) + 1 }

// senderInTurn returns the sender whose turn it is, and its balance.
func (p *Process) senderInTurn() (sender, *int64) {
	p.turn %= p.senders()
	if p.turn == 2*len(p.peers) {
		return &p.heldRestore, &p.heldRestore.balance
	}
	n := p.peers[p.turn/2]
	if p.turn%2 == 0 {
		return (*lettersOf)(n), &n.heldLetters.balance
	}
	return (*publishesOf)(n), &n.held.balance
}

// WindowOpen implements Events. It takes waiting work in turns, until the ring is full again or no sender can go on. A turn that a
// full ring has interrupted continues at the next call.
func (p *Process) WindowOpen() {
	for idle := 0; idle < p.senders() && p.active(); p.turn++ {
		progress, last := p.takeTurn(p.senderInTurn())
		if last == ringFull {
			return
		}
		if idle++; progress {
			idle = 0
		}
	}
}

// takeTurn takes a sender's work as far as its balance reaches. progress is false if another turn would take nothing either.
func (p *Process) takeTurn(s sender, balance *int64) (progress bool, last storeResult) {
	if !s.waits() {
		*balance = 0
		return false, publishHandled
	}
	if *balance <= 0 {
		*balance += int64(p.opt.TurnBytes)
	}
	for s.waits() && p.active() {
		if p.opt.checkReached("TurnBytes", *balance <= 0) {
			return true, publishHandled
		}
		bytes, result := s.takeNext(p)
		if result != publishHandled {
			return progress, result
		}
		progress = true
		*balance -= bytes
	}
	return progress, publishHandled
}
