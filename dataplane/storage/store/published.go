package store

import "warren/dataplane/storage/backingqueue"

// PublishedBy returns the positions within a range whose messages were published by the origin with the given Ref, as ascending runs. It
// reads only the index. A queue uses it to find the messages that a restore from a backup has published.
func (h *handle) PublishedBy(ref uint64, within backingqueue.Range) (runs []backingqueue.Range) {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	if h.closed {
		return nil
	}
	x := &h.q.idx
	// The index consists of chunks, and dir lists them in the order of their first positions (base).
	for _, r := range x.dir[x.locate(within.First):] {
		if r.base > within.Last {
			break
		}
		own := r.c.publishedBy(ref)
		runs = appendRuns(runs, r.base, &own)
	}
	clipped := runs[:0]
	for _, run := range runs {
		run.First, run.Last = max(run.First, within.First), min(run.Last, within.Last)
		if run.First <= run.Last {
			clipped = append(clipped, run)
		}
	}
	return clipped
}

// publishedBy returns a bitmap of the chunk's messages that the origin ref has published. A chunk records origins in one of three ways. All
// its messages have the origin o.ref, or the message at bit i has the origin o.ref+i (consecutiveOrigins), or each message has a code in
// o.of.
func (c *chunk) publishedBy(ref uint64) (own bitmap) {
	o := c.origins
	if c.packed != nil && o.lines != nil { // a packed chunk keeps its codes encoded
		o.of = c.packed.codes()
	}
	if o.of == nil {
		if !o.consecutiveOrigins && o.ref == ref {
			return c.present
		}
		// With consecutive origins, at most one message has the origin ref, and its publish number is o.base.
		if bit, ok := o.find(&c.present, 0, ref, o.base); ok {
			own.put(bit, true)
		}
		return own
	}
	// There is one code for each present message. Its high bits are the index of the line that names the origin.
	bit := -1
	for _, code := range o.of {
		bit = c.present.next(bit + 1)
		own.put(bit, o.lines[code>>lineShift].ref == ref)
	}
	return own
}
