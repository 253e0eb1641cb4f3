package snapshot

import (
	"maps"
	"slices"

	"warren/dataplane/base/files/spool"
	"warren/dataplane/message"
)

// While a backup watches a queue, the messages that the queue removes are kept for it (tap.go). This file spills kept messages for which
// there is no memory to temporary files, the spool. Everything here is called with Sessions.mu held.

const (
	// maxSpilled is the most bytes that a node spills.
	maxSpilled = 1 << 30
	// runBytes is roughly how many bytes are written at a time.
	runBytes = 1 << 20
	// indexBytes is the memory that a spilled message still takes.
	indexBytes = 16
	// windowPieces is how many pieces of the spool are read back at a time, at least.
	windowPieces = 4
)

// run is a group of spilled messages in one extent of the spool, in the order of their positions.
type run struct {
	extent    spool.Extent
	positions []uint64
	ends      []int // end offset of each message in the extent
}

// makeRoom frees memory in one half of the pool, by spilling the watch that keeps the most bytes there.
func (s *Sessions) makeRoom(half int) {
	if s.Spool == nil || s.spilled >= maxSpilled {
		return
	}
	largest := &watch{}
	for _, one := range s.open {
		for _, w := range one.watches {
			if w.half == half && !w.overflowed && w.bytes-w.indexed > largest.bytes-largest.indexed {
				largest = w
			}
		}
	}
	largest.spill()
}

// spill writes the messages that the watch keeps in memory to the spool.
func (w *watch) spill() {
	data := Buffer(runBytes)[:0]
	defer func() { Recycle(data) }()
	var next run
	positions := slices.Sorted(maps.Keys(w.kept))
	for i, at := range positions {
		m := w.kept[at]
		data = message.Append(data, &m)
		next.positions, next.ends = append(next.positions, at), append(next.ends, len(data))
		if len(data) < runBytes && i < len(positions)-1 {
			continue
		}
		var err error
		if next.extent, err = w.sessions.Spool.Put(data); err != nil {
			return // the messages stay in memory, and the next one finds no room
		}
		w.addRun(next)
		data, next = data[:0], run{}
	}
}

// addRun records a run that was written, and frees the memory of its messages.
func (w *watch) addRun(r run) {
	index := keptOverhead + indexBytes*len(r.positions)
	w.runs, w.indexed = append(w.runs, &r), w.indexed+index
	w.sessions.spilled += r.extent.Size()
	w.charge(index)
	for _, at := range r.positions {
		w.forget(at)
	}
}

// window caches the pieces of a run that were read last, because the next message is usually in them too.
type window struct {
	of     *run
	first  int
	pieces []byte
}

// find returns a kept message, from memory or from the spool. A message that cannot be read back counts as not kept.
func (w *watch) find(position uint64, last *window) (message.Message, bool) {
	if m, ok := w.kept[position]; ok {
		return m, true
	}
	for range w.runs {
		r := w.runs[w.lastRun]
		if i, ok := slices.BinarySearch(r.positions, position); ok {
			m, err := r.read(i, last)
			return m, err == nil
		}
		w.lastRun = (w.lastRun + 1) % len(w.runs)
	}
	return message.Message{}, false
}

// read returns the i-th message of the run, and uses w as its read cache.
func (r *run) read(i int, w *window) (message.Message, error) {
	begin, end := 0, r.ends[i]
	if i > 0 {
		begin = r.ends[i-1]
	}
	first, last := begin/spool.PieceSize, (end-1)/spool.PieceSize
	if w.of != r || first < w.first || end > w.first*spool.PieceSize+len(w.pieces) {
		pieces, err := r.extent.Read(first, make([]byte, max(last+1-first, windowPieces)*spool.PieceSize))
		if err != nil {
			return message.Message{}, err
		}
		*w = window{r, first, pieces}
	}
	m, err := message.Parse(w.pieces[begin-w.first*spool.PieceSize:][:end-begin])
	return detached(m), err
}

// freeRuns gives the watch's extents back to the spool.
func (w *watch) freeRuns() {
	for _, r := range w.runs {
		w.sessions.spilled -= r.extent.Size()
		w.sessions.Spool.Free(r.extent)
	}
	w.runs, w.indexed = nil, 0
}
