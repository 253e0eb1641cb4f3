package journal

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/coalesce"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/rwlock"
)

// Default sizes and limits of the journal.
const (
	// DefaultFileSize is the default limit on a file's size, in bytes. Only a single larger record can exceed it.
	DefaultFileSize = 64 << 20
	// DefaultLargeEntrySize is the default size, in bytes, from which an entry is written to a file of its own, apart from the batches.
	DefaultLargeEntrySize = 16 << 20
	// syncSoonDelay bounds the wait of SyncSoon.
	syncSoonDelay = 20 * time.Millisecond
	// autoCommitBytes is how many unsynced bytes trigger a commit even if nobody has asked for one.
	autoCommitBytes = 4 << 20
)

// Options configures a Journal.
type Options struct {
	FS             vfs.FS
	Dir            string    // must exist
	Digests        string    // directory of the digests (digest.go), which must exist; empty for no digests
	Ownership      Ownership // the store that the files belong to
	FileSize       int64     // 0 means DefaultFileSize
	LargeEntrySize int       // 0 means DefaultLargeEntrySize
	Version        int       // format version of new files (package record); 0 means the newest
	Log            *slog.Logger
	// PageCacheIntact says that the machine has not failed since the last process ran, so everything that the process wrote is still there.
	PageCacheIntact bool
	// OnFatal is called once, from the committer, after a write or sync failed for another reason than a full disk. It must not
	// block on the journal.
	OnFatal func(error)
	// BeforeCommit, if set, is called from the committer before it writes a batch, and may make other data durable first.
	BeforeCommit func()
	// OnCommit, if set, is called from the committer after each commit. rotated says that a new file was begun. It must not block.
	OnCommit func(rotated bool)
	// OnSynced is told how long each write of a batch took with its sync, if set. It must not block.
	OnSynced func(took time.Duration, bytes int)
	// KeepCached, if set, tells the committer whether the data being written will soon be read again, and should stay in the page cache
	// (vfs.WriteSync).
	KeepCached func() bool
	// SpareBytes, if set, tells the committer how many bytes of the disk are not needed otherwise. The journal preallocates no more than that.
	SpareBytes func() int64
	// MakeRoom, if set, is called from the committer when the disk has no room for a write. It gets the number of bytes that the write
	// lacks, or 0 if that is unknown. It returns true if it has freed some space, so that the write should be retried at once.
	MakeRoom func(lacking int64) bool
}

// Stream is one queue's sequence of changes in the journal, and tracks how far they are durable. The queue numbers its changes with log
// sequence numbers (LSNs). Its methods may be called from any goroutine.
type Stream struct {
	onDurable func(uint64)
	durable   atomic.Uint64
	// Guarded by Journal.mu.
	newestLSN     uint64 // the LSN of the newest change that was put into a batch
	committingLSN uint64 // the LSN that is durable once the batch that is being written is
	inBatch       bool   // the stream is listed in the batch that is being gathered
	lane          *lane  // the lane that takes the stream's records; nil if the batch takes them
}

// NewStream returns a stream; onDurable may be nil. It is called from the committer and must not block.
func NewStream(onDurable func(uint64)) *Stream { return &Stream{onDurable: onDurable} }

// Durable returns the LSN of the newest change that is on disk together with all earlier ones.
func (s *Stream) Durable() uint64 { return s.durable.Load() }

// advanceDurable raises the stream's durable watermark to lsn, and calls onDurable if the watermark has moved.
func (s *Stream) advanceDurable(lsn uint64) {
	if lsn > s.durable.Load() {
		s.durable.Store(lsn)
		if s.onDurable != nil {
			s.onDurable(lsn)
		}
	}
}

// Pos is where a record is.
type Pos struct{ File, Off, Size uint32 }

// File is one file of the journal.
type File struct {
	ID     uint32
	frames record.Frames
	size   atomic.Int64 // includes the records that are not written yet
	live   atomic.Int64 // how many of its entries (records with a message) a queue still needs
	// wanted is how many bytes the live entries take.
	wanted atomic.Int64
	// unfinished says that the file is empty on disk, and that a lane (lane.go) will replace it.
	unfinished atomic.Bool
	f          vfs.File // nil until the committer made it; guarded by Journal.files

	damaged bool // Load found damage in the file

	digester record.Digester // guarded by Journal.mu

	// These fields belong to the committer. allocated is the preallocated size, or 0. preallocRefused says that the file system has refused
	// to preallocate.
	allocated       int64
	preallocRefused bool
	prepared        int64 // Up to this offset the blocks have been written, with records or with zeroes.
}

// chunk is one buffer of a batch, which holds a contiguous piece of one file. Writes are aligned to blocks (vfs.BlockSize), so the buffer
// begins at a block boundary, and its first bytes may repeat the end of the previous chunk.
type chunk struct {
	file          *File
	off           int64
	repeatedBytes int // how many leading bytes repeat the previous chunk
	buf           []byte
}

// reservation is room in a chunk for a part of a body. Put copies that part after it has released the lock, so that a long body holds up
// neither the other queues nor the committer.
type reservation struct{ room, part []byte }

// end is where the chunk ends in its file.
func (c *chunk) end() int64 { return c.off + int64(len(c.buf)) }

// beginsFile says whether the chunk is the first one of its file.
func (c *chunk) beginsFile() bool { return c.off == 0 && c.repeatedBytes == 0 }

// rest returns the chunk's bytes in its last, incomplete block. The next chunk of the file begins with a copy of them.
func (c *chunk) rest() []byte { return c.buf[len(c.buf)&^(vfs.BlockSize-1):] }

// Metrics holds the journal's counters since Load.
type Metrics struct {
	Batches uint64 // commits that wrote something
	Syncs   uint64 // fdatasync calls
	Bytes   uint64 // bytes written
}

// Journal is the write-ahead log that all queues of a node share. Put gathers records into a batch, and one goroutine, the committer,
// writes and syncs each batch while the next one gathers (group commit). A large message is written apart from the batches, to a file of
// its own called a lane.
type Journal struct {
	o Options

	mu              sync.Mutex
	wake            sync.Cond // the committer waits here
	flushed         sync.Cond // Flush waits here
	chunks          []chunk   // the batch being gathered
	streams         []*Stream // the streams with changes in that batch
	pending         int64     // bytes in that batch
	bytesInFlight   int64     // bytes in the batch that is being written
	lanes           []*lane   // the unfinished lanes, oldest first
	buffers         vfs.Buffers
	tail            []byte // the last, incomplete block of the previous batch
	cur             *File  // records go here; nil before the first
	nextFile        uint32
	gen             uint64 // number of the batch being gathered
	doneGen         uint64 // number of the last durable batch
	commitRequested bool   // a commit has been requested
	rotate          bool   // the next record begins a file
	syncSoonArmed   bool   // SyncSoon has started the timer for the batch that is being gathered
	timer           *time.Timer
	closing         bool
	err             error // the failure that has ended the journal
	full            error // why the current batch is waiting for disk space; nil if it is not

	// copying counts the calls of Put that have yet to fill their reservations. The index is the parity of the batch's number, since the
	// committer waits for one batch while the next one gathers.
	copying [2]sync.WaitGroup

	spareItems []byte // a used buffer of digest items, for reuse

	// The following fields belong to Load and Replay.
	damages        []Damage
	lost           []uint32     // Files of which only digests are left, ascending. After the start, only the caller of Drop uses it.
	maybeTruncated []uint32     // files that may have lost records at their end
	content        []byte       // the buffer for the file that is being read
	whole          []recordSpan // the intact records of that file

	// The following fields belong to the committer.
	digestUpdates []digestUpdate // the digest items of the batch that is being written
	writing       *File          // the file that was created last
	digest        digest
	coalescing    coalesce.Predictor
	history       writeHistory
	zeroes        []byte        // see zeroBuffer
	retry         chan struct{} // a signal that the disk may have room again

	files struct {
		rwlock.Mutex
		m     map[uint32]*File
		order []*File // ascending ID
	}
	committed atomic.Uint64 // the position up to which everything is durable, as File<<32|Off
	ahead     atomic.Int64  // bytes that are allocated and not written
	metrics   struct{ batches, syncs, bytes, nanos atomic.Uint64 }
	done      chan struct{}
}

func newJournal(o Options) *Journal {
	if o.FileSize == 0 {
		o.FileSize = DefaultFileSize
	}
	if o.LargeEntrySize == 0 {
		o.LargeEntrySize = DefaultLargeEntrySize
	}
	if o.Version == 0 {
		o.Version = record.Version2
	}
	j := &Journal{o: o, gen: 1, nextFile: 1, done: make(chan struct{}), retry: make(chan struct{}, 1)}
	j.wake.L, j.flushed.L = &j.mu, &j.mu
	j.files.m = map[uint32]*File{}
	return j
}

// Put adds a record, made of head and body, as part of the stream's change lsn, and returns the record's place. It never waits for the
// disk. The body must not change afterwards. entry says that the record holds a message, which counts as live until RemoveLive is called.
// While the disk is full, such a record is refused with backingqueue.ErrFull.
func (j *Journal) Put(s *Stream, lsn uint64, head, body []byte, entry bool) (Pos, error) {
	sum := record.Checksum(head, body)
	pos, reserved, copying, err := j.reserve(s, lsn, head, body, sum, entry, make([]reservation, 0, 2))
	if copying != nil {
		fill(reserved, copying)
	}
	return pos, err
}

// reserve is the part of Put that needs the lock. If it leaves bytes to be copied, it appends them to reserved and returns the counter of
// their batch, and the caller must call fill.
func (j *Journal) reserve(
	s *Stream, lsn uint64, head, body []byte, sum uint32, entry bool, reserved []reservation,
) (_ Pos, _ []reservation, copying *sync.WaitGroup, _ error) {
	length := len(head) + len(body)
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := j.checkWritable(); err != nil {
		return Pos{}, nil, nil, err
	}
	if entry && j.full != nil {
		return Pos{}, nil, nil, j.full
	}
	largeEntry := entry && length >= j.o.LargeEntrySize
	laneFull := s.lane != nil && s.lane.size > s.lane.limit
	if largeEntry || laneFull {
		j.beginLane(s, length)
	}
	var pos Pos
	var file *File
	if s.lane != nil {
		pos, file = s.lane.put(head, body, sum), s.lane.file
	} else {
		pos, file, reserved = j.batch(head, body, sum, reserved)
	}
	if entry {
		file.live.Add(1)
		file.wanted.Add(int64(pos.Size))
	}
	j.noteStreamChange(s, lsn)
	if len(reserved) > 0 {
		copying = &j.copying[j.gen%2]
		copying.Add(1)
	}
	return pos, reserved, copying, nil
}

// fill copies the bytes for which reserve has made room, and lets the committer go on.
func fill(reserved []reservation, copying *sync.WaitGroup) {
	for _, r := range reserved {
		copy(r.room, r.part)
	}
	copying.Done()
}

// batch puts a record into the batch that is being gathered, and appends to reserved what the caller has yet to copy.
func (j *Journal) batch(head, body []byte, sum uint32, reserved []reservation) (Pos, *File, []reservation) {
	length := len(head) + len(body)
	c := j.room(length + record.MaxOverhead)
	file, off := c.file, c.end()
	size := file.frames.FrameSize() + length
	c.buf = file.frames.AppendFrame(c.buf, off, length, sum)
	reserved = j.appendToBatch(body, j.appendToBatch(head, reserved))
	file.size.Add(int64(size))
	if j.o.Digests != "" {
		file.digester.Add(head)
	}
	j.pending += int64(size)
	if j.pending >= autoCommitBytes {
		j.requestCommit()
	}
	return Pos{File: file.ID, Off: uint32(off), Size: uint32(size)}, file, reserved
}

// Touch records a change of the stream that needs no record. The change lsn becomes durable together with the records that were put before
// it.
func (j *Journal) Touch(s *Stream, lsn uint64) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := j.checkWritable(); err != nil {
		return err
	}
	j.noteStreamChange(s, lsn)
	return nil
}

// checkWritable returns the reason why the journal takes no more changes, or nil. The caller holds j.mu.
func (j *Journal) checkWritable() error {
	if j.err != nil {
		return j.err
	}
	if j.closing {
		return fmt.Errorf("journal: %w", backingqueue.ErrClosed)
	}
	return nil
}

// noteStreamChange records that the stream's change lsn becomes durable with the stream's lane, or else with the batch that is being gathered. The
// caller holds j.mu.
func (j *Journal) noteStreamChange(s *Stream, lsn uint64) {
	if s.lane != nil {
		s.lane.newestLSN = lsn
		return
	}
	s.newestLSN = lsn
	if !s.inBatch {
		s.inBatch = true
		j.streams = append(j.streams, s)
	}
}

// requestCommit asks the committer for a commit. The caller holds j.mu.
func (j *Journal) requestCommit() {
	if !j.commitRequested {
		j.commitRequested = true
		j.wake.Signal()
	}
}

// room returns the chunk to which the frame of the next record is appended. It begins a new file if a record of that size does not fit into
// the current one, and a new chunk if the last one has no room for a frame. A new file starts with its header. Every batch and file starts
// with a mark. The caller holds j.mu.
func (j *Journal) room(size int) *chunk {
	hasRecords := j.cur != nil && j.cur.size.Load() > j.cur.frames.HeaderSize()+record.MaxOverhead
	overflows := hasRecords && j.cur.size.Load()+int64(size) > j.o.FileSize
	rotate := j.cur == nil || j.rotate || overflows
	if rotate {
		j.cur = &File{ID: j.nextFile, frames: record.NewFrames(j.o.Version, uint64(j.nextFile)).WithOwner(j.o.Ownership.Owner)}
		j.rotate = false
		j.nextFile++
		j.addFile(j.cur)
	}
	if n := len(j.chunks); !rotate && n > 0 && len(j.chunks[n-1].buf)+record.MaxOverhead <= cap(j.chunks[n-1].buf) {
		return &j.chunks[n-1]
	}
	first, tail := len(j.chunks) == 0, j.tail
	if !first {
		tail = j.chunks[len(j.chunks)-1].rest()
	}
	if rotate {
		tail = nil
	}
	c := chunk{file: j.cur, off: j.cur.size.Load() - int64(len(tail)), repeatedBytes: len(tail)}
	c.buf = append(j.buffers.Take(), tail...)
	if rotate {
		c.buf = j.cur.frames.AppendHeader(c.buf)
	}
	if rotate || first {
		c.buf = j.cur.frames.AppendMark(c.buf, c.end())
	}
	j.cur.size.Add(int64(len(c.buf) - c.repeatedBytes))
	j.chunks = append(j.chunks, c)
	return &j.chunks[len(j.chunks)-1]
}

// appendToBatch appends p to the batch, and adds chunks as they fill up. For most of a long p it only makes room, and appends that to
// reserved.
func (j *Journal) appendToBatch(p []byte, reserved []reservation) []reservation {
	for {
		c := &j.chunks[len(j.chunks)-1]
		n, later := min(len(p), cap(c.buf)-len(c.buf)), 0
		if n >= vfs.BlockSize { // The last, incomplete block is copied now, because the next chunk may begin with a copy of that block.
			later = n - (len(c.buf)+n)%vfs.BlockSize
			c.buf = c.buf[:len(c.buf)+later]
			reserved = append(reserved, reservation{c.buf[len(c.buf)-later:], p[:later]})
		}
		c.buf = append(c.buf, p[later:n]...)
		p = p[n:]
		if len(p) == 0 {
			return reserved
		}
		j.chunks = append(j.chunks, chunk{file: c.file, off: c.end(), buf: j.buffers.Take()})
	}
}

func (j *Journal) addFile(f *File) {
	j.files.Lock()
	defer j.files.Unlock()
	j.files.m[f.ID] = f
	j.files.order = append(j.files.order, f)
}

// Sync asks for a commit of everything put so far, and returns at once.
func (j *Journal) Sync() {
	j.mu.Lock()
	j.requestCommit()
	j.mu.Unlock()
}

// SyncSoon asks for a commit of everything put so far within syncSoonDelay, so that it can share another caller's sync.
func (j *Journal) SyncSoon() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.syncSoonArmed || j.commitRequested || j.closing || j.err != nil {
		return
	}
	j.syncSoonArmed = true
	j.timer = startTimer(j.timer, syncSoonDelay, j.onSyncSoonTimer)
}

// startTimer arranges for f to be called after the given time. It reuses t, which must have been made for the same f, unless t is nil.
func startTimer(t *time.Timer, after time.Duration, f func()) *time.Timer {
	if t == nil {
		return time.AfterFunc(after, f)
	}
	t.Reset(after)
	return t
}

// onSyncSoonTimer is called by the timer of SyncSoon. It requests a commit unless another commit has taken the batch meanwhile.
func (j *Journal) onSyncSoonTimer() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.syncSoonArmed {
		j.requestCommit()
	}
}

// Rotate makes the next record begin a new file, in the given version of the format. Version 0 keeps the current format.
func (j *Journal) Rotate(version int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.rotate = j.cur != nil
	if version != 0 {
		j.o.Version = version
	}
}

// RotateAndFlush begins a new file and calls Flush, so that ClosedFiles lists all earlier files afterwards.
func (j *Journal) RotateAndFlush() error {
	j.mu.Lock()
	err := cmp.Or(j.checkWritable(), j.full)
	if err == nil {
		j.beginFile()
	}
	j.mu.Unlock()
	if err != nil {
		return err
	}
	return j.Flush()
}

// beginFile adds a file without records to the batch. The caller holds j.mu.
func (j *Journal) beginFile() *File {
	j.rotate = true
	return j.room(0).file
}

// Flush commits everything put so far and waits until it is durable. It returns backingqueue.ErrFull if the disk has no room now. The
// records are then written once there is room.
func (j *Journal) Flush() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	// Flush waits for the batch that is being gathered, or for the previous one if this batch is empty. It also waits for the lanes that
	// exist now, whose file IDs are below later.
	gen, later := j.gen, j.nextFile
	if len(j.chunks) == 0 && len(j.streams) == 0 {
		gen--
	}
	done := func() bool { return j.doneGen >= gen && (len(j.lanes) == 0 || j.lanes[0].file.ID >= later) }
	if !done() {
		j.requestCommit()
	}
	for !done() && j.err == nil && j.full == nil {
		j.flushed.Wait()
	}
	if j.err == nil && !done() {
		return j.full
	}
	return j.err
}

// Pending is how many bytes wait to be written.
func (j *Journal) Pending() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	n := j.pending + j.bytesInFlight
	for _, l := range j.lanes {
		n += l.size - l.written
	}
	return n
}

// PreallocatedBytes is how many bytes of the disk the journal has allocated and not written yet.
func (j *Journal) PreallocatedBytes() int64 { return j.ahead.Load() }

// Err returns the error that has ended the journal, or nil.
func (j *Journal) Err() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.err
}

// Metrics returns the counters since Load.
func (j *Journal) Metrics() Metrics {
	return Metrics{
		Batches: j.metrics.batches.Load(), Syncs: j.metrics.syncs.Load(), Bytes: j.metrics.bytes.Load(),
	}
}

// Close commits what was put, and ends the journal; it waits for the committer.
func (j *Journal) Close() error {
	j.mu.Lock()
	if !j.closing {
		j.closing = true
		j.wake.Signal()
		if j.timer != nil {
			j.timer.Stop() // if the timer has already fired, it finds nothing to do
		}
	}
	j.mu.Unlock()
	j.Retry()
	<-j.done
	j.endDigest()
	for i := range j.copying { // after a failure, the committer ends without waiting for the calls of Put that still use the buffers
		j.copying[i].Wait()
	}
	j.mu.Lock()
	err := errors.Join(j.err, j.closeLanes(), j.buffers.Close())
	j.mu.Unlock()
	return errors.Join(err, j.closeFiles())
}

// Abandon closes a journal that was loaded and never started.
func (j *Journal) Abandon() error { return errors.Join(j.buffers.Close(), j.closeFiles()) }
