package pack

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"warren/dataplane/base/minheap"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// This file checks the messages of packs, and copies them to a new pack. It works in batches, so that its memory depends neither on the
// size of a pack nor on the size of its messages. A batch holds the next messages in the order of the new pack, and reads them in the order
// of the old packs.

const (
	// A batch takes as much memory as Options.Pool allows, within these limits in bytes.
	minBatchMemory = 2 * maxReadSize
	maxBatchMemory = 16 << 20
	// bytesPerEntry is what a batch takes for a message besides its payload, in bytes.
	bytesPerEntry = 72
)

// Source is a pack together with those of its messages that should be checked or copied, in the order of its index.
type Source struct {
	record.Pack
	Wanted *record.Locations
}

// entry is one message of a batch.
type entry struct {
	record.Location
	source int32  // index of its pack in batch.sources
	at     uint32 // where its payload begins in batch.payloads
	intact bool   // its record was read, and is not damaged
}

// readInPieces says whether the record is read in pieces, and never kept in memory.
func (e *entry) readInPieces() bool { return e.Size > maxReadSize }

// batch reads as many messages as fit into its memory at a time. It reads them in the order of their files, and visits them by queue and
// position.
type batch struct {
	set          *Set
	sources      []Source
	entries      []entry
	byOffset     []*entry // scratch space for sorting the entries in the order of their files
	payloads     []byte   // nil if the batch only checks
	payloadBytes int      // bytes of payloads that belong to entries
	readBuf      []byte
}

// newBatch returns a batch that divides its memory between entries and payloads in the same proportion as the sources do.
func (s *Set) newBatch(sources []Source, keepsPayloads bool) *batch {
	var count, payloads, largestSmall, largestSource int64
	for _, source := range sources {
		count += int64(source.Wanted.Len())
		largestSource = max(largestSource, source.Size)
		for l := range source.Wanted.All {
			if keepsPayloads && l.Size <= maxReadSize {
				payloads += int64(l.Size)
				largestSmall = max(largestSmall, int64(l.Size))
			}
		}
	}
	limit := min(max(s.o.Pool.Limit(), minBatchMemory), maxBatchMemory)
	if needed := count*bytesPerEntry + payloads; needed > limit {
		count = max(count*limit/needed, 1)
		payloads = max(payloads*limit/needed, largestSmall)
	}
	b := &batch{set: s, sources: sources, entries: make([]entry, 0, count), byOffset: make([]*entry, 0, count)}
	b.readBuf = make([]byte, min(largestSource, maxReadSize))
	if keepsPayloads {
		b.payloads = make([]byte, payloads)
	}
	return b
}

// memory returns how many bytes the batch and the lists of its sources take.
func (b *batch) memory() int64 {
	bytes := int64(cap(b.entries)*bytesPerEntry + len(b.payloads) + len(b.readBuf))
	for _, source := range b.sources {
		bytes += source.Wanted.Memory()
	}
	return bytes
}

// count charges bytes to the memory pool until release is called. The pool has only one user at a time, so count need not wait.
func (s *Set) count(bytes int64) (release func()) {
	s.o.Pool.Add(bytes)
	return func() { s.o.Pool.Release(bytes) }
}

// run reads all messages of the sources, and visits them sorted by queue and position.
func (b *batch) run(visit func(e *entry) error) error {
	defer b.set.count(b.memory())()
	for e := range mergeByPosition(b.sources) {
		size := 0
		if b.payloads != nil && !e.readInPieces() {
			size = int(e.Size)
		}
		if len(b.entries) == cap(b.entries) || b.payloadBytes+size > len(b.payloads) {
			if err := b.flush(visit); err != nil {
				return err
			}
		}
		e.at = uint32(b.payloadBytes)
		b.payloadBytes += size
		b.entries = append(b.entries, e)
	}
	return b.flush(visit)
}

// flush reads and visits the entries, and empties the batch.
func (b *batch) flush(visit func(e *entry) error) error {
	if err := b.read(); err != nil {
		return err
	}
	for i := range b.entries {
		if err := visit(&b.entries[i]); err != nil {
			return err
		}
	}
	b.entries, b.payloadBytes = b.entries[:0], 0
	return nil
}

// read reads and checks the records of the batch's entries, pack by pack and in the order of their offsets.
func (b *batch) read() error {
	rest := b.byOffset[:0]
	for i := range b.entries {
		rest = append(rest, &b.entries[i])
	}
	slices.SortFunc(rest, func(x, y *entry) int { return cmp.Or(cmp.Compare(x.source, y.source), cmp.Compare(x.Off, y.Off)) })
	for len(rest) > 0 {
		n := 1
		for n < len(rest) && rest[n].source == rest[0].source {
			n++
		}
		if err := b.readerOf(rest[0]).readAll(rest[:n], b.keep); err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

func (b *batch) readerOf(e *entry) reader { return b.set.reader(b.sources[e.source].Pack, b.readBuf) }

// keep copies the payload of an intact record to the entry's place in the batch, unless the batch only checks.
func (b *batch) keep(e *entry, payload []byte) {
	if b.payloads != nil {
		copy(b.payloads[e.at:], payload)
	}
}

// Check reads the wanted messages of a pack, and calls visit for each with whether it is intact.
func (s *Set) Check(source Source, visit func(l record.Location, intact bool)) error {
	return s.newBatch([]Source{source}, false).run(func(e *entry) error { // a check keeps no payloads
		visit(e.Location, e.intact)
		return nil
	})
}

// Copy adds the wanted messages of some packs to a new pack, sorted by queue and position. Damaged messages are left out and reported to
// damaged.
func (s *Set) Copy(to *Writer, sources []Source, damaged func(pack uint32, l record.Location)) error {
	defer s.count(bytesPerSync)()
	b := s.newBatch(sources, true)
	return b.run(func(e *entry) error {
		from := sources[e.source]
		length := int(e.Size) - from.Frames().FrameSize()
		switch {
		case !e.intact:
			damaged(from.ID, e.Location)
		case !e.readInPieces():
			to.Add(e.Location, b.payloads[e.at:][:length])
		default:
			// A large record is read a second time, and passed to the new pack piece by piece.
			intact, err := b.readerOf(e).readLarge(e.Location, func(sum uint32) { to.begin(e.Location, length, sum) }, to.add)
			if err != nil {
				return err
			}
			if !intact {
				return fmt.Errorf("%s at %d has changed between two reads: %w", s.Path(from.ID), e.Off, backingqueue.ErrDamaged)
			}
		}
		return to.err
	})
}

// mergeByPosition yields the messages of all sources by queue and position. An older release did not sort the queues of an index, and the
// result is then only partly sorted, which costs some seeks.
func mergeByPosition(sources []Source) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		var next []cursor
		for i, source := range sources {
			if c := source.Wanted.Cursor(); c.Next() {
				next = append(next, cursor{c, int32(i)})
			}
		}
		lowestCursor.Init(next)
		for len(next) > 0 {
			first := next[0]
			if !yield(entry{Location: first.Location, source: first.source}) {
				return
			}
			if first.Next() {
				lowestCursor.Fix(next, 0)
			} else {
				lowestCursor.Pop(&next)
			}
		}
	}
}

// cursor walks over the wanted messages of one source, which is given by its index in the list of sources.
type cursor struct {
	*record.Cursor
	source int32
}

// lowestCursor orders a heap of cursors, with the cursor at the lowest position on top.
var lowestCursor = minheap.Order[cursor]{Less: func(a, b cursor) bool { return byPosition(a.Location, b.Location) < 0 }}
