package store

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/segment"
)

// This file has the store's record of one queue, and keeps the queue's index, its counts of bytes, and the files' counts of live records in
// step. hold adds a message to all three, and release takes it out of all three. A file ID in a slot says by its high bits whether the file
// is a pack, a segment, a spill file or a journal file.

// queue is one queue of the store, open or not. Its lock is never held while the disk is read or written.
//
// The queue logs each change as a record in the journal. An LSN (log sequence number) counts the changes since the queue was opened, so
// that the owner can ask which are durable.
type queue struct {
	st *Store
	id backingqueue.ID

	readUntil atomic.Int64 // the first period of the cache (cacheSizer) in which the queue does not count as being read

	mu       sync.Mutex
	durable  bool
	stream   *journal.Stream
	h        *handle           // nil if the queue is not open; guarded by st.mu as well
	damaged  string            // The damage that Recovery reports, until the owner's next SetMeta.
	more     bool              // the damage may have cost messages that lost does not list
	lost     *roaring64.Bitmap // the positions whose messages the disk has lost; nil if there are none
	onDamage func()
	busy     bool // being set aside; guarded by st.mu
	gone     bool // deleted or set aside, so the janitor need not keep its records
	segs     *segment.Set
	spill    *segment.Set // transient messages that memory had no room for

	stateFile  uint32 // journal file of the newest State
	stateSize  uint32 // size of that State in bytes
	stateExact bool   // that State has record.State.Exact set
	firstPack  uint32 // see record.State
	spans      []span // the positions that the queue has put into each journal file

	lsn     uint64 // LSN of the newest change
	number  uint64 // number of the newest record
	idx     index
	nextSeq uint64
	origins map[uint64]backingqueue.Origin
	meta    []byte

	bytes, persistBytes, ramBytes int64
	stored                        int64 // the sizes of all slots
	persistent, inRAM             int

	freed   freedRecords
	scratch []byte // the buffer for the head of the next record
}

// freedRecords sums up the records that the queue has just freed in one file, so that the file's count of live records is updated once for each
// run of records.
type freedRecords struct {
	file  uint32
	n     int
	bytes int64
	how   pack.Removal
}

// handle is an open queue. Close and Delete invalidate the handle. The queue may then be opened again with a new one.
type handle struct {
	q        *queue
	closed   bool // guarded by q.mu
	stream   *journal.Stream
	admitted int64 // disk space that Admit has reserved and no message has used yet
	// unreservedBytes is how many bytes were admitted since the cover (cover.go) was last checked. claimed is how many of the admitted bytes the
	// cover includes.
	unreservedBytes int64
	claimed         atomic.Int64
	readerState
}

func newQueue(s *Store, id backingqueue.ID) *queue {
	q := &queue{st: s, id: id, origins: map[uint64]backingqueue.Origin{}, stream: journal.NewStream(nil)}
	o := segment.Options{FS: s.fs.Cached(), Queue: id, Dir: s.queueDir(id), MaxSize: s.o.JournalFileSize, Version: s.version}
	q.segs = segment.New(o)
	o.FS, o.Volatile = s.fs.Volatile(), true
	q.spill = segment.New(o)
	return q
}

// cost returns how many bytes a message takes in memory, including its entry and allocations.
func cost(e *backingqueue.Entry) int64 { return 256 + e.Size() }

// open makes a new handle for the queue, whose LSNs start again at 0. fresh says that the queue has nothing on disk yet, so a durable queue
// logs its first State.
func (q *queue) open(o backingqueue.Options, fresh bool) (*handle, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var onDurable func(uint64)
	if f := o.OnDurable; f != nil {
		onDurable = func(lsn uint64) { f(backingqueue.LSN(lsn)) }
	}
	q.durable, q.lsn, q.onDamage = o.Durable, 0, o.OnDamage
	q.stream = q.st.j.ReopenStream(q.stream, onDurable)
	q.h = &handle{q: q, stream: q.stream}
	if fresh && q.durable {
		q.firstPack = q.st.packs.Next()
		if err := q.putState(); err != nil {
			return nil, err
		}
	}
	return q.h, nil
}

// maxStateRuns is how many runs of positions a State lists at most, unless it is exact. Messages that are consumed in order form a single
// run.
const maxStateRuns = 256

// putState logs the queue's [record.State]. The caller holds the queue's lock.
func (q *queue) putState() error {
	state := q.state()
	head := record.AppendState(q.recordHead(record.TypeState), state)
	pos, err := q.st.j.Put(q.stream, q.lsn, head, nil, false)
	if err == nil {
		q.number++
		q.stateFile, q.stateSize, q.stateExact = pos.File, pos.Size, state.Exact
	}
	return err
}

// state builds the queue's State. In a store with packs the State is exact. Otherwise it lists the held positions only if they form at most
// maxStateRuns runs.
func (q *queue) state() record.State {
	st := record.State{
		NextSeq: q.nextSeq, Origins: q.originList(), Meta: q.meta, Damaged: q.damaged, Lost: q.lostRanges(), MayHaveLostMore: q.more,
	}
	st.NextSegment, st.Segments = q.segs.State()
	most := maxStateRuns
	if q.st.packing.Load() {
		most = math.MaxInt
		st.Exact, st.Delivered, st.FirstPack = true, q.idx.deliveredRuns(), q.firstPack
	}
	st.Held, st.HeldValid = q.idx.persistentRuns(most)
	return st
}

func (q *queue) originList() []backingqueue.Origin {
	os := make([]backingqueue.Origin, 0, len(q.origins))
	for _, ref := range slices.Sorted(maps.Keys(q.origins)) {
		os = append(os, q.origins[ref])
	}
	return os
}

// recordHead returns the head of the queue's next record, in the queue's scratch buffer.
func (q *queue) recordHead(t record.Type) []byte {
	return record.Head(q.scratch[:0], t, q.id, q.number+1)
}

// put logs the record of the next change and returns its place. A transient queue only counts the change, and gets an empty slot. entry
// says that the record holds a message. The caller holds the queue's lock.
func (q *queue) put(head, body []byte, entry bool) (slot, error) {
	q.scratch = head[:0]
	if !q.durable {
		return slot{}, q.countUnloggedChange()
	}
	pos, err := q.st.j.Put(q.stream, q.lsn+1, head, body, entry)
	if err != nil {
		return slot{}, err
	}
	q.lsn++
	q.number++
	return slot{file: pos.File, off: pos.Off, size: pos.Size}, nil
}

// countUnloggedChange counts a change that needs no record.
func (q *queue) countUnloggedChange() error {
	if err := q.st.j.Touch(q.stream, q.lsn+1); err != nil {
		return err
	}
	q.lsn++
	return nil
}

// hold adds a message to the index and to the queue's counts. s is its record on disk, or empty if it has none. ram says whether the entry
// also stays in memory.
func (q *queue) hold(e *backingqueue.Entry, s slot, ram bool) {
	// File 0 means that the message is only in memory. An ID without segmentBits names a journal file.
	s.body = uint32(len(e.Message.Body))
	if s.file == 0 {
		s.size = uint32(e.Size())
	} else if s.file&segmentBits == 0 {
		q.noteJournaled(s.file, e.Seq)
	}
	priority := record.KnownPriority(e.Message.Priority)
	if ram {
		q.addToIndexAt(e, s, priority, e)
	} else {
		q.addToIndexAt(e, s, priority, nil)
	}
}

// addToIndexAt is like hold, but takes the sizes from s, so e needs no body. ram is the entry that stays in memory, or nil.
func (q *queue) addToIndexAt(e *backingqueue.Entry, s slot, priority record.Priority, ram *backingqueue.Entry) {
	n := int64(s.body)
	q.stored += int64(s.size)
	it := item{slot: s, persistent: e.Message.Persistent, delivered: e.Delivered, priority: priority}
	if ram != nil {
		it.ram = ram
		q.inRAM++
		q.ramBytes += n
		q.st.noteMemoryGrowth(q.st.ram.Add(cost(e)), cost(e))
	}
	if it.cached() {
		q.st.cached.Add(cost(e))
	}
	q.bytes += n
	if it.persistent {
		q.persistent++
		q.persistBytes += n
	}
	q.idx.add(e.Seq, it, e.Ref, e.Number)
}

// move records a new place on disk for a message of the queue.
func (q *queue) move(seq uint64, to slot) {
	q.stored += int64(to.size) - int64(q.idx.move(seq, to).size)
}

// release drops the messages from first to last from the index, and frees their memory and their records. It logs nothing, and reports
// whether any of them would survive a restart, so that the removal has to be logged.
func (q *queue) release(first, last uint64) (onDisk bool) {
	return q.releaseAs(pack.AtOnce, first, last)
}

// releaseAs is release for a removal of the given kind.
func (q *queue) releaseAs(how pack.Removal, first, last uint64) (onDisk bool) {
	var ram, cached int64
	q.idx.remove(first, last, func(_ uint64, it item) {
		n := int64(it.body)
		q.bytes -= n
		q.stored -= int64(it.size)
		if it.persistent {
			q.persistent--
			q.persistBytes -= n
			onDisk = onDisk || q.durable
		}
		if it.ram != nil {
			q.inRAM--
			q.ramBytes -= n
			ram += cost(it.ram)
		}
		if it.cached() {
			cached += cost(it.ram)
		}
		q.free(it.slot, how)
	})
	q.st.ram.Add(-ram)
	q.st.cached.Add(-cached)
	q.st.unblockIfWithinBudget()
	q.flushFreed()
	return onDisk
}

// free notes that the record in a slot is dead. The caller must call flushFreed after the last record.
func (q *queue) free(s slot, how pack.Removal) {
	if s.file == 0 {
		return
	}
	if s.file != q.freed.file {
		q.flushFreed()
		q.freed.file, q.freed.how = s.file, how
	}
	q.freed.n++
	q.freed.bytes += int64(s.size)
}

// flushFreed reports the dead records that free has gathered to their file.
func (q *queue) flushFreed() {
	if q.freed.n > 0 {
		q.reportFreed(q.freed)
	}
	q.freed = freedRecords{}
}

// reportFreed tells a pack, segment, spill file or journal file that some of its records are dead. It wakes the janitor if a pack or a file
// of the queue has become worth tidying.
func (q *queue) reportFreed(f freedRecords) {
	file, n, bytes := f.file, f.n, f.bytes
	switch {
	case pack.IsPackID(file):
		if q.st.packs.RemoveLive(file, bytes, f.how) {
			q.st.signal(q.st.wakeJanitor)
		}
	case file&segment.IDBit != 0:
		if q.segs.RemoveLive(file, n) {
			q.st.signal(q.st.wakeJanitor)
		}
	case file&segment.VolatileBit != 0:
		if q.spill.RemoveLive(file, n) {
			q.st.requestCleanup(q)
		}
	default:
		q.st.j.RemoveLive(file, n, bytes)
	}
}

// raisePublishNumber raises the highest publish number of the origin ref to number. An unknown origin is ignored.
func (q *queue) raisePublishNumber(ref, number uint64) {
	if o, ok := q.origins[ref]; ok && o.Number < number {
		o.Number = number
		q.origins[ref] = o
	}
}

func (q *queue) stats() backingqueue.Stats {
	st := backingqueue.Stats{
		Messages: q.idx.count, Bytes: q.bytes, Persistent: q.persistent, PersistBytes: q.persistBytes, Stored: q.stored,
		MessagesRAM: q.inRAM, BytesRAM: q.ramBytes, IndexBytes: q.idx.bytes, NextSeq: q.nextSeq,
	}
	st.FirstSeq, st.LastSeq = q.idx.bounds()
	return st
}

// closeHandle closes the queue's handle, if it has one, and returns the disk space that the handle has not used. The caller has waited for the
// queue's changes, or does so afterwards.
func (q *queue) closeHandle() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.h != nil {
		q.h.closed = true
		q.h.giveBackRoom()
		q.st.shelf.NoteClosed(q.id)
		q.h, q.onDamage = nil, nil
	}
}

// reset empties a transient queue when it is closed.
func (q *queue) reset() {
	q.release(0, ^uint64(0))
	q.nextSeq, q.meta, q.lost = 0, nil, nil
	clear(q.origins)
}

// dropTransient removes the transient messages, which would not survive a restart either.
func (q *queue) dropTransient() {
	for seq, ok := q.idx.next(0); ok && q.idx.count > q.persistent; seq, ok = q.idx.next(seq + 1) {
		if it, _ := q.idx.get(seq); !it.persistent {
			q.release(seq, seq)
		}
	}
}

// check returns ErrClosed, with the name of the operation, if the handle is closed. The caller holds the queue's lock.
func (h *handle) check(what string) error {
	if h.closed {
		return fmt.Errorf("%s queue %d: %w", what, h.q.id, backingqueue.ErrClosed)
	}
	return nil
}
