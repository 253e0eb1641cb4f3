//go:build warren_invariants || race

package gm

import "fmt"

// checkInvariants panics if the state is inconsistent. It runs after every input in builds with the tag warren_invariants or with the race detector.
func (g *Group) checkInvariants() {
	if g.expelled || g.view.Version == 0 {
		return
	}
	// Recount the log, to compare with the stored totals: own and ctl are the bytes of this member's bulk and control messages.
	n, own, ctl, bytes, pos := 0, int64(0), int64(0), int64(0), uint64(0)
	unsent := g.out.cursor == nil // true once the cursor, the first unsent message, is known to be nil or in the log
	for e := g.log.head; e != nil; e = e.next {
		unsent = unsent || e == g.out.cursor
		if e.pos <= pos {
			panic("gm: log out of order")
		}
		// Every entry must have been received. A stable entry may stay in the log only while it has yet to be sent to the successor.
		if e.num > e.s.recv || e.num <= e.s.stable && !(g.out.started && g.out.cursor != nil && e.pos >= g.out.cursor.pos) {
			panic(fmt.Sprintf("gm: %v number %d in the log, stable %d, received %d", e.s.id, e.num, e.s.stable, e.s.recv))
		}
		if e.s == g.me && e.class == Bulk {
			own += e.size()
		} else if e.s == g.me {
			ctl += e.size()
		}
		pos = e.pos
		bytes += e.size()
		n++
	}
	if !unsent || n != g.log.count || bytes != g.log.bytes || own != g.bulkInFlight || ctl != g.controlBytes {
		panic("gm: the log's totals do not match its entries")
	}
	// The credit that is still owed to the predecessor must equal the sum over all senders, including forgotten ones.
	held := int64(0)
	for _, list := range [][]*sender{g.senders, g.forgotten} {
		for _, s := range list {
			held += g.checkSender(s)
		}
	}
	if held != g.held {
		panic(fmt.Sprintf("gm: credit held %d, counted %d", g.held, held))
	}
	// A started link needs a neighbour. A fresh member, which still waits for its first Start, must not send, unless a mutation test has
	// switched off a rule (g.rule).
	if g.out.started && g.succ == nil || g.in.started && g.pred == nil || g.out.started && g.fresh && g.rule == 0 {
		panic("gm: link started in an invalid state")
	}
}

// checkSender panics if the state of one sender is inconsistent. It returns the credit that the sender's messages still hold.
func (g *Group) checkSender(s *sender) (held int64) {
	if s.stable > s.recv && s.state != stateRemembered || s.persisted > s.recv {
		panic(fmt.Sprintf("gm: %v received %d, stable %d, persisted %d", s.id, s.recv, s.stable, s.persisted))
	}
	if s.state == stateMember && (s.index < 0 || g.ring[s.index] != s) {
		panic("gm: wrong member index")
	}
	for _, h := range s.queue[s.owed:] {
		held += h.credit
	}
	return held
}
