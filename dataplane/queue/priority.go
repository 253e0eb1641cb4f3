package queue

import (
	"container/heap"

	"warren/dataplane/backingqueue"
)

// Priority queues. Each level's ready messages are known by position: eight bytes or less each. After a promotion the
// levels are made again from what is there before anything is delivered.

func (r *ready) levelOf(priority uint8) int { return min(int(priority), len(r.levels)-1) }

// scan makes the levels; it reports whether there is more to read.
func (r *ready) scan() (more bool) {
	if r.levels == nil || r.scanned {
		return false
	}
	for reads := 0; !r.opt.hit("FlushReads", reads == r.opt.FlushReads); reads++ {
		seq, ok := r.b.Next(r.cursor)
		if !ok {
			r.scanned = true
			return false
		}
		r.cursor = seq + 1
		if r.takers.taken(seq) {
			continue
		}
		e, ok, err := r.b.Get(seq)
		if err != nil {
			r.fail("read a message", err)
			return false
		}
		if ok {
			r.add(r.levelOf(e.Message.Priority), seq)
		}
	}
	return true
}

// published makes a new message ready.
func (r *ready) published(seq uint64, priority uint8) {
	if r.levels != nil && r.scanned {
		r.add(r.levelOf(priority), seq)
		r.cursor = seq + 1
	}
}

func (r *ready) add(l int, seq uint64) {
	line := &r.levels[l].line
	if k := line.Len(); k > 0 && line.At(k-1).Last+1 == seq {
		line.At(k - 1).Last = seq
		return
	}
	line.Push(backingqueue.Range{First: seq, Last: seq})
}

func (r *ready) giveBackLevel(seq uint64) {
	if !r.scanned && seq >= r.cursor {
		r.redelivered[seq] = struct{}{} // scan finds it
		return
	}
	if e, ok := r.read(seq); ok {
		r.redelivered[seq] = struct{}{}
		heap.Push(&r.levels[r.levelOf(e.Message.Priority)].returned, seq)
	}
}

func (r *ready) headOfLevel(l int) (seq uint64, again, ok bool) {
	v := &r.levels[l]
	for len(v.returned) > 0 {
		seq = v.returned[0]
		if at, held := r.b.Next(seq); held && at == seq && !r.takers.taken(seq) {
			ok = true
			break
		}
		heap.Pop(&v.returned)
	}
	for v.line.Len() > 0 {
		first := v.line.At(0)
		at, held := r.b.Next(first.First)
		if !held || at > first.Last {
			v.line.Pop()
			continue
		}
		first.First = at
		if r.takers.taken(at) {
			r.dropFirst(l)
			continue
		}
		if !ok || at < seq {
			seq, ok = at, true
		}
		break
	}
	if ok && len(r.redelivered) > 0 {
		_, again = r.redelivered[seq]
	}
	return seq, again, ok
}

func (r *ready) dropFirst(l int) {
	line := &r.levels[l].line
	if first := line.At(0); first.First < first.Last {
		first.First++
	} else {
		line.Pop()
	}
}

func (r *ready) popHeadOfLevel(l int, seq uint64) {
	v := &r.levels[l]
	if len(v.returned) > 0 && v.returned[0] == seq {
		heap.Pop(&v.returned)
	}
	if v.line.Len() > 0 && v.line.At(0).First == seq {
		r.dropFirst(l)
	}
	if len(r.redelivered) > 0 {
		delete(r.redelivered, seq)
	}
}
