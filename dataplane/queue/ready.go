package queue

import (
	"container/heap"
	"math"

	"warren/dataplane/backingqueue"
	"warren/dataplane/queue/deque"
)

// ready knows which messages nobody has: all that the Backing holds from cursor on, except the unacked, the dead letters and
// those below it that were given back. So a backlog that was never delivered costs nothing here. A priority queue knows each
// ready message by its level instead (priority.go).
type ready struct {
	cursor   uint64
	returned seqHeap // below cursor; may name messages that are gone
	// behind are messages below cursor that were given back to the tail, in that order; it may name messages that are gone.
	behind deque.Deque[requeued]
	// redelivered are messages at or above cursor that were delivered before and given back.
	redelivered map[uint64]struct{}
	levels      []level // of a priority queue, the lowest first
	scanned     bool    // levels know all that is ready
	small       bool    // the last message that was read for a consumer was small
	bias        consumerBias
}

// requeued is a message at the tail: it follows all positions below before.
type requeued struct{ seq, before uint64 }

// level is what is ready of one priority. It may name messages that are gone.
type level struct {
	line     deque.Deque[backingqueue.Range] // ascending
	returned seqHeap
}

type seqHeap []uint64

func (h seqHeap) Len() int           { return len(h) }
func (h seqHeap) Less(i, j int) bool { return h[i] < h[j] }
func (h seqHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *seqHeap) Push(x any)        { *h = append(*h, x.(uint64)) }
func (h *seqHeap) Pop() any {
	old := *h
	x := old[len(old)-1]
	*h = old[:len(old)-1]
	return x
}

// count is how many heads there are.
func (r *ready) count() int { return max(1, len(r.levels)) }

// giveBack makes a message ready again, in its old position.
func (p *Process) giveBack(seq uint64) {
	switch r := &p.ready; {
	case r.levels != nil:
		p.giveBackLevel(seq)
	case seq < r.cursor:
		heap.Push(&r.returned, seq)
	default:
		r.redelivered[seq] = struct{}{}
	}
}

// giveBackBehind makes a message ready again, behind all that are there now. Only this master knows that order.
func (p *Process) giveBackBehind(seq uint64) {
	r := &p.ready
	switch {
	case seq >= r.cursor, r.levels != nil && (!r.scanned || p.opt.SingleActive): // recallBehind knows no levels
		p.giveBack(seq)
	case r.levels == nil:
		r.behind.Push(requeued{seq, p.b.Stats().NextSeq})
	default:
		e, ok, err := p.b.Get(seq)
		p.fail("read a message", err)
		if ok {
			r.redelivered[seq] = struct{}{}
			r.add(p.levelOf(e.Message.Priority), seq)
		}
	}
}

// recallBehind puts the messages that were given back to the tail into their old positions.
func (p *Process) recallBehind() {
	for behind := &p.ready.behind; behind.Len() > 0; {
		p.giveBack(behind.Pop().seq)
	}
}

// headBehind is the first message at the tail, if its turn comes before that of the position next.
func (p *Process) headBehind(next uint64) (seq uint64, ok bool) {
	for behind := &p.ready.behind; behind.Len() > 0; behind.Pop() {
		first := behind.At(0)
		if at, held := p.b.Next(first.seq); held && at == first.seq && !p.taken(at) {
			return at, first.before <= next
		}
	}
	return 0, false
}

// Restored implements Events.
func (p *Process) Restored(seq uint64) {
	switch {
	case !p.active(), p.opt.Log != nil: // the readers of a stream find it in the store
	case p.keyed():
		if seq < p.rows.cursor {
			p.rereadRows()
		}
	case p.holding():
		if p.ready.scanned || seq < p.ready.cursor { // else scanWaiting finds it
			p.schedule(seq)
		}
	default:
		p.giveBack(seq)
		p.expiring = true // it may have a time to live; expireHeads finds out
	}
}

// taken tells whether a message that is there is not ready.
func (p *Process) taken(seq uint64) bool {
	if _, held := p.unacked[seq]; held {
		return true
	}
	if len(p.deadLetters) == 0 {
		return false
	}
	_, dead := p.deadLetters[seq]
	return dead
}

// headOf is the lowest ready position (of level l in a priority queue). again: it was delivered before and given back.
func (p *Process) headOf(l int) (seq uint64, again, ok bool) {
	r := &p.ready
	if p.holding() || p.keyed() || p.opt.Log != nil {
		return 0, false, false
	}
	if r.levels != nil {
		return p.headOfLevel(l)
	}
	for len(r.returned) > 0 { // all of them are below the cursor
		seq := r.returned[0]
		if at, held := p.b.Next(seq); held && at == seq && !p.taken(seq) {
			return seq, true, true
		}
		heap.Pop(&r.returned)
	}
	for {
		seq, ok := p.b.Next(r.cursor)
		if !ok {
			seq = math.MaxUint64
		}
		if first, due := p.headBehind(seq); due {
			return first, true, true
		}
		if !ok {
			return 0, false, false
		}
		if len(r.redelivered) > 0 {
			_, again = r.redelivered[seq]
		}
		if !p.taken(seq) {
			return seq, again, true
		}
		r.cursor = seq + 1
		if again {
			delete(r.redelivered, seq)
		}
	}
}

// popHead takes what headOf named.
func (p *Process) popHead(l int, seq uint64) {
	r := &p.ready
	if r.levels != nil {
		p.popHeadOfLevel(l, seq)
		return
	}
	if len(r.returned) > 0 && r.returned[0] == seq {
		heap.Pop(&r.returned)
		return
	}
	if r.behind.Len() > 0 && r.behind.At(0).seq == seq {
		r.behind.Pop()
		return
	}
	r.cursor = seq + 1
	if len(r.redelivered) > 0 {
		delete(r.redelivered, seq)
	}
}

// peek reads the head of a level without taking it.
func (p *Process) peek(l int) (e backingqueue.Entry, ok bool) {
	for p.active() {
		seq, again, ok := p.headOf(l)
		if !ok {
			return e, false
		}
		e, held, err := p.b.Get(seq)
		if err != nil {
			p.fail("read a message", err)
			return e, false
		}
		if held {
			e.Delivered = e.Delivered || again
			return e, true
		}
		p.popHead(l, seq)
	}
	return e, false
}

// first is what is to be delivered next, and its level.
func (p *Process) first() (l int, e backingqueue.Entry, ok bool) {
	for l = p.ready.count() - 1; l >= 0; l-- {
		if e, ok = p.peek(l); ok {
			return l, e, true
		}
	}
	return 0, e, false
}

// next takes the ready message with the highest priority and the lowest position; what has expired on the way is dropped.
// It stays if the taker has to wait for memory.
func (p *Process) next(t *taker) (backingqueue.Entry, bool) {
	var rs []backingqueue.Range
	for p.active() && t.mayRead(p) {
		l, e, ok := p.first()
		if !ok {
			p.remove(rs, ReasonExpired)
			p.ready.bias.caughtUp()
			return e, false
		}
		if reason, dies := p.doomed(&e); dies {
			if !p.canDiscard() {
				return e, false // until letters have left
			}
			p.popHead(l, e.Seq)
			rs = p.discard(rs, &e, reason)
			continue
		}
		if !t.take(p, &e) {
			break
		}
		p.popHead(l, e.Seq)
		p.remove(rs, ReasonExpired)
		p.ready.bias.countDelivery(e.Message.Body)
		return e, true
	}
	if t.waits {
		p.remove(rs, ReasonExpired)
	}
	return backingqueue.Entry{}, false
}

func (p *Process) readyCount() int {
	return max(0, p.b.Stats().Messages-len(p.unacked)-len(p.deadLetters)-p.drops.messages)
}

// addRange adds seq to the ranges, growing the last where it can.
func addRange(rs []backingqueue.Range, seq uint64) []backingqueue.Range {
	if k := len(rs); k > 0 && rs[k-1].Last+1 == seq {
		rs[k-1].Last = seq
		return rs
	}
	return append(rs, backingqueue.Range{First: seq, Last: seq})
}
