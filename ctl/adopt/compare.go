package adopt

import "math"

// This file finds the messages of a stream that its copy in the other cluster lacks. Equal offsets need not hold equal messages, because
// either stream may have been redeclared, have lost its oldest messages, or have had publishers of its own. So the streams are compared by
// the content of their messages (adoption.md, Streams).

const (
	// headLength is how many of a stream's oldest messages are looked for in the other one.
	headLength = 16
	// batchLength is how many marks are read at once.
	batchLength = 1 << 14
	// mostUnmatched bounds the memory of a comparison. Beyond it, messages are copied although the destination may have them.
	mostUnmatched = 1 << 17
)

// mark stands for a message of a stream in a comparison: its offset, and a hash of its body and message_id.
type mark struct {
	offset      int64
	fingerprint uint64
}

// markReader reads the marks of a stream in order. After an error it behaves as at the stream's end.
type markReader struct {
	// read returns up to most marks from an offset on, and none only at the end.
	read  func(from int64, most int) ([]mark, error)
	next  int64
	batch []mark
	ended bool
	err   error
}

// at returns up to headLength marks, starting at an offset.
func (r *markReader) at(offset int64) (marks []mark) {
	if r.err == nil {
		marks, r.err = r.read(offset, headLength)
	}
	return marks
}

// seek makes pop go on at an offset.
func (r *markReader) seek(offset int64) { r.next, r.batch, r.ended = offset, nil, false }

// pop returns the next mark; ok is false at the stream's end.
func (r *markReader) pop() (m mark, ok bool) {
	if len(r.batch) == 0 && !r.ended && r.err == nil {
		r.batch, r.err = r.read(r.next, batchLength)
		r.ended = len(r.batch) == 0
	}
	if len(r.batch) == 0 {
		return m, false
	}
	m, r.batch = r.batch[0], r.batch[1:]
	r.next = m.offset + 1
	return m, true
}

// locate finds the offset at which this stream contains head, the oldest messages of the other stream. It first tries the offset that head
// has in the other stream. A match elsewhere counts only if the messages of head all differ from each other. With whole, all of head must
// match there, and not just its first message.
func (r *markReader) locate(head []mark, whole bool) (offset int64, found bool) {
	if there := r.at(head[0].offset); sameMessages(there, head) && there[0].offset == head[0].offset {
		return head[0].offset, true
	}
	distinct := map[uint64]bool{}
	for _, m := range head {
		distinct[m.fingerprint] = true
	}
	if len(distinct) < len(head) {
		return 0, false
	}
	offset, found = r.find(head[0])
	if !found || !whole {
		return offset, found
	}
	there := r.at(offset)
	return offset, len(there) >= len(head) && sameMessages(there, head)
}

// find returns the offset of the first message that is equal to one of the other stream.
func (r *markReader) find(other mark) (offset int64, found bool) {
	r.seek(0)
	for m, ok := r.pop(); ok; m, ok = r.pop() {
		if m.fingerprint == other.fingerprint {
			return m.offset, true
		}
	}
	return 0, false
}

// isConclusiveMatch reports whether a match of head at an offset is more than a coincidence, such as a recurring heartbeat message. A head shorter
// than headLength must be at its original offset, and must either end this stream or not occur earlier in it.
func (r *markReader) isConclusiveMatch(head []mark, offset int64) bool {
	switch {
	case len(head) >= headLength:
		return true
	case offset != head[0].offset:
		return false
	case len(r.at(offset)) <= len(head):
		return true
	}
	earliest, _ := r.find(head[0])
	return earliest == offset
}

// sameMessages reports whether two runs have the same messages, as far as both go.
func sameMessages(a, b []mark) bool {
	for i := range min(len(a), len(b)) {
		if a[i].fingerprint != b[i].fingerprint {
			return false
		}
	}
	return len(a) > 0 && len(b) > 0
}

// span is a range of offsets that includes first and excludes end.
type span struct{ first, end int64 }

// difference describes the messages of the source stream that the destination lacks.
type difference struct {
	// lacking holds the missing offsets in ascending order. The last span has no end, so it covers messages that the source receives after
	// the comparison.
	lacking []span
	// outdated is how many of the source's offsets lie before the oldest message that the destination retains.
	outdated int64
}

func lacksFrom(offset int64) difference { return difference{lacking: []span{{offset, math.MaxInt64}}} }

// before counts the lacking offsets below end.
func (d difference) before(end int64) (n int64) {
	for _, s := range d.lacking {
		n += max(min(s.end, end)-s.first, 0)
	}
	return n
}

// lacks reports whether the destination lacks the message at an offset. Offsets must rise from call to call, since it drops
// the spans below them.
func (d *difference) lacks(offset int64) bool {
	for d.lacking[0].end <= offset {
		d.lacking = d.lacking[1:]
	}
	return d.lacking[0].first <= offset
}

// compare finds the messages of source that destination lacks. In doubt a message is lacking. The result is void if
// either reader has an error.
func compare(source, destination *markReader) difference {
	ours := source.at(0)
	if len(ours) == 0 {
		return lacksFrom(0)
	}
	first, theirs := ours[0].offset, destination.at(0)
	if len(theirs) == 0 {
		return lacksFrom(first)
	}
	if theirs[0].offset > 0 { // the destination's retention has removed messages, which must not be copied again
		if offset, found := source.locate(theirs, true); found {
			if offset > first && !source.isConclusiveMatch(theirs, offset) {
				// Copy even the messages that the destination has, because its retention might remove them to make room for older ones.
				return lacksFrom(first)
			}
			d := subtract(source, offset, destination, 0)
			d.outdated = offset - first
			return d
		}
	}
	if first == 0 {
		return subtract(source, 0, destination, 0)
	}
	// The destination's copies of messages that the source has removed must not be matched with equal messages that the source has now.
	if offset, found := destination.locate(ours, false); found {
		return subtract(source, first, destination, offset)
	}
	return lacksFrom(first)
}

// subtract compares source from the offset from on with destination from start on, and returns the offsets that the
// destination lacks. Each message of the destination stands for one equal message of the source. While the streams agree,
// it reads them side by side and remembers nothing.
func subtract(source *markReader, from int64, destination *markReader, start int64) (d difference) {
	source.seek(from)
	destination.seek(start)
	// unmatched counts, by fingerprint, the destination's messages that were read and not yet paired with one of the source.
	unmatched := map[uint64]int{}
	for len(d.lacking) < mostUnmatched && (len(unmatched) > 0 || !destination.ended) {
		m, ok := source.pop()
		if !ok {
			break
		}
		for unmatched[m.fingerprint] == 0 && len(unmatched) < mostUnmatched {
			other, ok := destination.pop()
			if !ok {
				break
			}
			unmatched[other.fingerprint]++
		}
		switch last := len(d.lacking) - 1; {
		case unmatched[m.fingerprint] > 1:
			unmatched[m.fingerprint]--
		case unmatched[m.fingerprint] == 1:
			delete(unmatched, m.fingerprint)
		case last >= 0 && d.lacking[last].end == m.offset:
			d.lacking[last].end++
		default:
			d.lacking = append(d.lacking, span{m.offset, m.offset + 1})
		}
	}
	d.lacking = append(d.lacking, span{source.next, math.MaxInt64})
	return d
}
