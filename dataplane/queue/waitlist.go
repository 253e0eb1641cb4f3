package queue

import (
	"math"
	"math/bits"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// waitlist knows the messages that wait for a retry, by position and by time. Each costs some 20 bytes.
type waitlist struct {
	count int
	words map[uint64]uint64 // a bitmap of the waiting positions, keyed by position/64
	// byTime is a heap of the due times. It may have stale entries, but never on top.
	byTime []later
	// latest is a time by which all messages are due.
	latest clock.Even
	// times gives the stored due times, by which stale entries are recognised.
	times interface{ RetryTime(seq uint64) clock.Even }
}

// has reports whether the message at seq waits for a retry.
func (w *waitlist) has(seq uint64) bool { return w.count > 0 && w.words[seq/64]>>(seq%64)&1 != 0 }

// add adds a message, which must not be waiting already.
func (w *waitlist) add(seq uint64, due clock.Even) {
	if w.words == nil {
		w.words = map[uint64]uint64{}
	}
	w.words[seq/64] |= 1 << (seq % 64)
	w.count, w.latest = w.count+1, max(w.latest, due)
	byDueTime.Push(&w.byTime, later{due, seq})
}

// first is the message that is due next.
func (w *waitlist) first() (l later, ok bool) {
	if w.count == 0 {
		return l, false
	}
	return w.byTime[0], true
}

// drop forgets one message, if it waits.
func (w *waitlist) drop(seq uint64) { w.remove([]backingqueue.Range{{First: seq, Last: seq}}) }

// remove forgets those messages of the ranges that wait.
func (w *waitlist) remove(rs []backingqueue.Range) {
	before := w.count
	if before == 0 {
		return
	}
	for _, r := range rs {
		// Visit the words of the range or those of the bitmap, whichever are fewer.
		if r.Last/64-r.First/64 < uint64(len(w.words)) {
			for word := r.First / 64; word <= r.Last/64; word++ {
				w.clearBits(word, r)
			}
			continue
		}
		for word := range w.words {
			if r.First/64 <= word && word <= r.Last/64 {
				w.clearBits(word, r)
			}
		}
	}
	if w.count < before {
		w.tidy()
	}
}

// clearBits forgets the positions of r that lie in one word of the bitmap.
func (w *waitlist) clearBits(word uint64, r backingqueue.Range) {
	low, high := max(r.First, word*64)%64, min(r.Last, word*64+63)%64
	had := w.words[word]
	gone := had & (math.MaxUint64 << low) & (math.MaxUint64 >> (63 - high))
	w.count -= bits.OnesCount64(gone)
	if gone == had {
		delete(w.words, word)
	} else {
		w.words[word] = had &^ gone
	}
}

// stale reports whether an entry of byTime is outdated: its message no longer waits, or is due at another time.
func (w *waitlist) stale(l later) bool { return !w.has(l.seq) || w.times.RetryTime(l.seq) != l.at }

// tidy removes stale entries from the top of byTime, and gives memory back when most of it is unused.
func (w *waitlist) tidy() {
	if cap(w.byTime) > 4*w.count {
		w.byTime = slices.Clone(slices.DeleteFunc(w.byTime, w.stale))
		byDueTime.Init(w.byTime)
	}
	for len(w.byTime) > 0 && w.stale(w.byTime[0]) {
		byDueTime.Pop(&w.byTime)
	}
	if len(w.byTime) == 0 {
		*w = waitlist{times: w.times}
	}
}

// shorten caps all due times at to, and calls store for each time that it changes.
func (w *waitlist) shorten(to clock.Even, store func(seq uint64, due clock.Even)) {
	if w.latest <= to {
		return
	}
	w.latest = to
	for i, l := range w.byTime {
		if l.at > to && !w.stale(l) {
			w.byTime[i].at = to
			store(l.seq, to)
		}
	}
	byDueTime.Init(w.byTime)
	w.tidy()
}
