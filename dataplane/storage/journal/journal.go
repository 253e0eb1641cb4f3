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
)

// Limits in bytes.
const (
	// DefaultFileSize bounds a file, one record that is larger excepted.
	DefaultFileSize = 64 << 20
	// DefaultLarge is the size from which on an entry is written beside the batches.
	DefaultLarge = 16 << 20
	// soonWithin bounds the wait of SyncSoon.
	soonWithin = 20 * time.Millisecond
	// pushAt is how much unsynced content starts a commit that nobody asked for.
	pushAt = 4 << 20
)

// Options of a Journal.
type Options struct {
	FS       vfs.FS
	Dir      string    // must exist
	Digests  string    // directory of the digests, must exist; empty: there are none
	By       Ownership // whose the files are
	FileSize int64     // 0: DefaultFileSize
	Large    int       // 0: DefaultLarge
	Version  int       // of the format of new files (package record); 0: the newest
	Log      *slog.Logger
	// Kept: everything that the last process wrote is there, as the machine has not failed since.
	Kept bool
	// OnFatal is called once, from the committer, after a write or sync failed for another reason than a full disk. It must not
	// block on the journal.
	OnFatal func(error)
	// OnCommit is called from the committer after each commit, if set; rotated: a new file was begun. It must not block.
	OnCommit func(rotated bool)
	// OnSynced is told how long each write of a batch took with its sync, if set. It must not block.
	OnSynced func(took time.Duration, bytes int)
	// Keep is asked by the committer, if set, whether what is written will soon be read again (vfs.WriteSync).
	Keep func() bool
	// Spare is asked by the committer, if set, how many bytes of the disk nobody needs: no more is allocated ahead.
	Spare func() int64
	// MakeRoom is called from the committer, if set, when the disk has no room for a write. It gets the number of bytes that the write
	// lacks, or 0 if that is unknown. True: some room was made, try again now.
	MakeRoom func(lacking int64) bool
}

// Stream is one queue's place in the journal. Its methods may be called from any goroutine.
type Stream struct {
	onDurable func(uint64)
	durable   atomic.Uint64
	// Guarded by Journal.mu.
	logged  uint64 // the LSN of the newest change that was put into a batch
	commit  uint64 // the LSN that is durable once the batch that is being written is
	batched bool   // the stream is listed in the batch that is being gathered
	lane    *lane  // the lane that takes the stream's records; nil if the batch takes them
}

// NewStream returns a stream; onDurable may be nil. It is called from the committer and must not block.
func NewStream(onDurable func(uint64)) *Stream { return &Stream{onDurable: onDurable} }

// Durable is the newest change that is on disk with everything before it.
func (s *Stream) Durable() uint64 { return s.durable.Load() }

// reach raises the stream's durable watermark to lsn, and calls onDurable if the watermark has moved.
func (s *Stream) reach(lsn uint64) {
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
	live   atomic.Int64 // entries that some queue still has here
	// wanted is how many bytes the live entries take.
	wanted atomic.Int64
	// unfinished: it is empty on disk, and a lane will replace it.
	unfinished atomic.Bool
	f          vfs.File // nil until the committer made it; guarded by Journal.files

	damaged bool // Load found damage in the file

	digester record.Digester // guarded by Journal.mu

	// Of the committer: what was allocated, 0 if nothing was; whether the file system refused.
	allocated int64
	refused   bool
	prepared  int64 // up to here its blocks have been written, with records or with zeroes
}

// chunk is one buffer of a batch, which holds a contiguous piece of one file. Writes are aligned to blocks (vfs.Block), so the buffer
// begins at a block boundary, and its first bytes may repeat the end of the previous chunk.
type chunk struct {
	file *File
	off  int64
	lead int // bytes that belong to the chunk before
	buf  []byte
	// uncopied is a part of a long body that fills all of buf. The committer copies it, so that Put need not hold the lock that long.
	uncopied []byte
}

// end is where the chunk ends in its file.
func (c *chunk) end() int64 { return c.off + int64(len(c.buf)) }

// begins says whether the chunk is the first one of its file.
func (c *chunk) begins() bool { return c.off == 0 && c.lead == 0 }

// rest returns the chunk's bytes in its last, incomplete block. The next chunk of the file begins with a copy of them.
func (c *chunk) rest() []byte { return c.buf[len(c.buf)&^(vfs.Block-1):] }

// Metrics counts since Load.
type Metrics struct {
	Batches uint64 // commits that wrote
	Syncs   uint64 // fdatasync calls
	Bytes   uint64 // written
}

// Journal is the log of one node.
type Journal struct {
	o Options

	mu       sync.Mutex
	wake     sync.Cond // the committer waits here
	flushed  sync.Cond // Flush waits here
	chunks   []chunk   // the batch being gathered
	streams  []*Stream // in it
	pending  int64     // bytes in it
	leaving  int64     // bytes in the batch that is being written
	lanes    []*lane   // unfinished, oldest first
	buffers  vfs.Buffers
	tail     []byte // rest of the newest chunk that is not in chunks
	cur      *File  // records go here; nil before the first
	nextFile uint32
	gen      uint64 // number of the batch being gathered
	doneGen  uint64 // of the last batch that is durable
	kicked   bool   // a commit has been requested
	rotate   bool   // the next record begins a file
	soon     bool   // SyncSoon has started the timer for the batch that is being gathered
	timer    *time.Timer
	closing  bool
	err      error // the failure that has ended the journal
	full     error // why the batch that is being written waits for room; nil: it does not

	spareNews []byte // a used buffer of digest items, for reuse

	// Of Load and Replay.
	damages   []Damage
	lost      []uint32 // files of which only digests are left, ascending; afterwards of the caller of Drop
	unvouched []uint32 // see Unvouched
	content   []byte   // the buffer for the file that is being read
	whole     []place  // the whole records of that file

	// Of the committer.
	latest     []news // the digest items of the batch that is being written
	writing    *File  // the file that was created last
	digest     digest
	coalescing coalesce.Predictor
	history    writeHistory
	zeroes     []byte        // see zeroBuffer
	retry      chan struct{} // a signal that the disk may have room again

	files struct {
		sync.RWMutex
		m     map[uint32]*File
		order []*File // ascending ID
	}
	committed atomic.Uint64 // Pos up to which all is durable, File<<32|Off
	ahead     atomic.Int64  // bytes that are allocated and not written
	metrics   struct{ batches, syncs, bytes, nanos atomic.Uint64 }
	done      chan struct{}
}

func newJournal(o Options) *Journal {
	if o.FileSize == 0 {
		o.FileSize = DefaultFileSize
	}
	if o.Large == 0 {
		o.Large = DefaultLarge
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
// disk. The body must not change afterwards. entry says that the record holds a message, which counts as live until Free is called. While
// the disk is full, such a record is refused with backingqueue.ErrFull.
func (j *Journal) Put(s *Stream, lsn uint64, head, body []byte, entry bool) (Pos, error) {
	sum := record.Checksum(head, body)
	length := len(head) + len(body)
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := j.usable(); err != nil {
		return Pos{}, err
	}
	if entry && j.full != nil {
		return Pos{}, j.full
	}
	largeEntry := entry && length >= j.o.Large
	laneFull := s.lane != nil && s.lane.size > s.lane.limit
	if largeEntry || laneFull {
		j.beginLane(s, length)
	}
	var pos Pos
	var file *File
	if s.lane != nil {
		pos, file = s.lane.put(head, body, sum), s.lane.file
	} else {
		pos, file = j.batch(head, body, sum)
	}
	if entry {
		file.live.Add(1)
		file.wanted.Add(int64(pos.Size))
	}
	j.touch(s, lsn)
	return pos, nil
}

// batch copies a record into the batch that is being gathered.
func (j *Journal) batch(head, body []byte, sum uint32) (Pos, *File) {
	length := len(head) + len(body)
	c := j.room(length + record.MaxOverhead)
	file, off := c.file, c.end()
	size := file.frames.FrameSize() + length
	c.buf = file.frames.AppendFrame(c.buf, off, length, sum)
	j.gather(head, false)
	j.gather(body, true)
	file.size.Add(int64(size))
	if j.o.Digests != "" {
		file.digester.Add(head)
	}
	j.pending += int64(size)
	if j.pending >= pushAt {
		j.kick()
	}
	return Pos{File: file.ID, Off: uint32(off), Size: uint32(size)}, file
}

// Touch says that the stream's change lsn needs no record: it is durable with what was put before it.
func (j *Journal) Touch(s *Stream, lsn uint64) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := j.usable(); err != nil {
		return err
	}
	j.touch(s, lsn)
	return nil
}

// usable returns the reason why the journal takes no more changes, or nil. The caller holds j.mu.
func (j *Journal) usable() error {
	if j.err != nil {
		return j.err
	}
	if j.closing {
		return fmt.Errorf("journal: %w", backingqueue.ErrClosed)
	}
	return nil
}

// touch records that the stream's change lsn becomes durable with the stream's lane, or else with the batch that is being gathered. The
// caller holds j.mu.
func (j *Journal) touch(s *Stream, lsn uint64) {
	if s.lane != nil {
		s.lane.logged = lsn
		return
	}
	s.logged = lsn
	if !s.batched {
		s.batched = true
		j.streams = append(j.streams, s)
	}
}

// kick asks the committer for a commit. The caller holds j.mu.
func (j *Journal) kick() {
	if !j.kicked {
		j.kicked = true
		j.wake.Signal()
	}
}

// room returns the chunk to which the frame of the next record is appended. It begins a new file if a record of that size does not fit into
// the current one, and a new chunk if the last one has no room for a frame. A new file starts with its header, and every batch and file
// with a mark. The caller holds j.mu.
func (j *Journal) room(size int) *chunk {
	hasRecords := j.cur != nil && j.cur.size.Load() > j.cur.frames.HeaderSize()+record.MaxOverhead
	overflows := hasRecords && j.cur.size.Load()+int64(size) > j.o.FileSize
	rotate := j.cur == nil || j.rotate || overflows
	if rotate {
		j.cur = &File{ID: j.nextFile, frames: record.NewFrames(j.o.Version, uint64(j.nextFile)).Owned(j.o.By.Owner)}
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
	c := chunk{file: j.cur, off: j.cur.size.Load() - int64(len(tail)), lead: len(tail)}
	c.buf = append(j.buffers.Take(), tail...)
	if rotate {
		c.buf = j.cur.frames.AppendHeader(c.buf)
	}
	if rotate || first {
		c.buf = j.cur.frames.AppendMark(c.buf, c.end())
	}
	j.cur.size.Add(int64(len(c.buf) - c.lead))
	j.chunks = append(j.chunks, c)
	return &j.chunks[len(j.chunks)-1]
}

// gather appends p to the batch, and adds chunks as they fill up. unchanging promises that p stays as it is. Buffers that p fills
// completely are then copied later by the committer, outside the lock.
func (j *Journal) gather(p []byte, unchanging bool) {
	for {
		c := &j.chunks[len(j.chunks)-1]
		n := min(len(p), cap(c.buf)-len(c.buf))
		if unchanging && n == cap(c.buf) {
			c.buf, c.uncopied = c.buf[:n], p[:n]
		} else {
			c.buf = append(c.buf, p[:n]...)
		}
		p = p[n:]
		if len(p) == 0 {
			return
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
	j.kick()
	j.mu.Unlock()
}

// SyncSoon asks for a commit of everything put so far within soonWithin, so that it can share another caller's sync.
func (j *Journal) SyncSoon() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.soon || j.kicked || j.closing || j.err != nil {
		return
	}
	j.soon = true
	j.timer = startTimer(j.timer, soonWithin, j.soonOver)
}

// startTimer arranges for f to be called after the given time. It reuses t, which must have been made for the same f, unless t is nil.
func startTimer(t *time.Timer, after time.Duration, f func()) *time.Timer {
	if t == nil {
		return time.AfterFunc(after, f)
	}
	t.Reset(after)
	return t
}

// soonOver is called by the timer of SyncSoon. It requests a commit unless another commit has taken the batch meanwhile.
func (j *Journal) soonOver() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.soon {
		j.kick()
	}
}

// Rotate has the next record begin a file, in the given version of the format (0: as before).
func (j *Journal) Rotate(version int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.rotate = j.cur != nil
	if version != 0 {
		j.o.Version = version
	}
}

// Turn begins a new file and calls Flush, so that all earlier files are Complete afterwards.
func (j *Journal) Turn() error {
	j.mu.Lock()
	err := cmp.Or(j.usable(), j.full)
	if err == nil {
		j.beginFile()
	}
	j.mu.Unlock()
	if err != nil {
		return err
	}
	return j.Flush()
}

// beginFile adds a file without records to the batch; j.mu is held.
func (j *Journal) beginFile() *File {
	j.rotate = true
	return j.room(0).file
}

// Flush commits everything put so far and waits for it. backingqueue.ErrFull: the disk has no room for it now; it will be written
// once there is some.
func (j *Journal) Flush() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	gen, later := j.gen, j.nextFile
	if len(j.chunks) == 0 && len(j.streams) == 0 {
		gen--
	}
	done := func() bool { return j.doneGen >= gen && (len(j.lanes) == 0 || j.lanes[0].file.ID >= later) }
	if !done() {
		j.kick()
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
	n := j.pending + j.leaving
	for _, l := range j.lanes {
		n += l.size - l.written
	}
	return n
}

// Ahead is how many bytes of the disk the journal has allocated and not written yet.
func (j *Journal) Ahead() int64 { return j.ahead.Load() }

// Err is why the journal ended, if a write or sync failed.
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
			j.timer.Stop() // if it has fired it finds nothing to do
		}
	}
	j.mu.Unlock()
	j.Retry()
	<-j.done
	j.endDigest()
	j.mu.Lock()
	err := errors.Join(j.err, j.closeLanes(), j.buffers.Close())
	j.mu.Unlock()
	return errors.Join(err, j.closeFiles())
}

// Abandon closes a journal that was loaded and never started.
func (j *Journal) Abandon() error { return errors.Join(j.buffers.Close(), j.closeFiles()) }
