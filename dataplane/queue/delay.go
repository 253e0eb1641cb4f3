package queue

import (
	"container/heap"
	"slices"

	"warren/dataplane/message"
)

// A queue in which an exchange holds messages back (Options.Delays) gives them to nobody. When a message is due it leaves as a dead letter does,
// so that its targets get it once, whoever dies meanwhile. The time when it is due is its Expiry, which every mirror has with it.
//
// Each message that waits costs 16 bytes here; the message itself is in the store. A new master makes the heap again from what is there.

// Delays says how many milliseconds a message is held back.
type Delays interface{ Of(*message.Message) int64 }

type later struct {
	at  int64 // when it is due, Unix milliseconds
	seq uint64
}

type laterHeap []later

func (h laterHeap) Len() int { return len(h) }
func (h laterHeap) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].seq < h[j].seq
}
func (h laterHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *laterHeap) Push(x any)   { *h = append(*h, x.(later)) }
func (h *laterHeap) Pop() any {
	old := *h
	x := old[len(old)-1]
	*h = old[:len(old)-1]
	return x
}

func (p *Process) holding() bool { return p.opt.Delays != nil }

// scanWaiting finds the messages that were there when the term began; it reports whether there is more to read.
func (p *Process) scanWaiting() (more bool) {
	r := &p.ready
	if !p.holding() || r.scanned {
		return false
	}
	for range scanBatch {
		seq, ok := p.b.Next(r.cursor)
		if !ok {
			r.scanned = true
			return false
		}
		r.cursor = seq + 1
		p.schedule(seq)
		if !p.active() {
			return false
		}
	}
	return true
}

// schedule notes when a stored message is due.
func (p *Process) schedule(seq uint64) {
	e, ok, err := p.b.Get(seq)
	p.fail("read a message", err)
	if ok {
		heap.Push(&p.later, later{e.Message.Expiry, seq})
	}
}

// release lets go of what is due, and notes when the next message will be.
func (p *Process) release() {
	p.nextExpiry = 0
	for len(p.later) > 0 && p.active() {
		next := p.later[0]
		if next.at > p.now {
			p.nextExpiry = next.at
			return
		}
		if !p.canDiscard() {
			return // until others have left
		}
		heap.Pop(&p.later)
		if p.stillHolds(next) {
			p.addDeadLetter(next.seq, pendingLetter{reason: ReasonExpired})
			p.discarded++
		}
	}
}

// stillHolds is false for a message that was purged.
func (p *Process) stillHolds(l later) bool {
	at, there := p.b.Next(l.seq)
	return there && at == l.seq
}

// overdue are the messages that are due, and that release has not come to yet.
func (p *Process) overdue() (seqs []uint64) {
	for _, l := range p.later {
		if l.at <= p.now && p.deadLetters[l.seq] == nil && p.stillHolds(l) {
			seqs = append(seqs, l.seq)
		}
	}
	slices.Sort(seqs)
	return slices.Compact(seqs)
}
