package journal

import (
	"time"

	"warren/dataplane/base/files/vfs"
)

// The first write to a block of a file changes the file's metadata, even if the block was allocated. The sync then waits for the file
// system's own journal as well, which makes three writes in a row instead of one. So a batch that reaches unwritten blocks
// also writes zeroes over the blocks behind it, and the batches that follow find prepared blocks.
//
// The zeroes are part of the batch's own write. They can therefore never overwrite a later batch, and an idle journal writes none.
// Preparing doubles the bytes that are written, so it is left out for batches that are large for their disk. When a disk runs short of
// bandwidth, its batches grow, and the preparing stops.

const (
	// minPreallocation is the least number of bytes that are allocated ahead of what is written.
	minPreallocation = 1 << 20
	// batchesPrepared is for how many further batches of the same size a batch prepares blocks. leastPrepared and mostPrepared bound
	// the number of those bytes.
	batchesPrepared = 32
	leastPrepared   = 128 << 10
	mostPrepared    = 4 << 20
	// smallBatch is the size up to which a batch prepares blocks on every disk.
	smallBatch = 16 << 10
	// assumedBandwidth is the rate, in bytes per second, that is assumed for the cost of writing zeroes. It is well below a cheap volume's
	// bandwidth, because the nodes prepare at different moments, and a confirm waits for whichever of them is preparing.
	assumedBandwidth = 24 << 20
)

// recentBatches is about how many batches the average size of a batch reflects.
const recentBatches = 8

// writeHistory is what the journal has learnt from its writes.
type writeHistory struct {
	// prepared and unprepared are the shortest durations of a write to prepared and to unwritten blocks, or 0 before the first such write.
	// The shortest writes show what the disk needs, whatever else the machine is doing.
	prepared, unprepared time.Duration
	// averageBatch is a moving average of the sizes of the batches, in bytes.
	averageBatch int64
}

// note records the size and the duration of a write to prepared or to unwritten blocks.
func (h *writeHistory) note(batch int64, took time.Duration, prepared bool) {
	h.averageBatch += (batch - h.averageBatch) / recentBatches
	shortest := &h.unprepared
	if prepared {
		shortest = &h.prepared
	}
	if *shortest == 0 || took < *shortest {
		*shortest = took
	}
}

// saving is how much sooner a write to prepared blocks ends. That is at most the time of the two writes to the file system's journal, and
// nearly nothing on a file system that never overwrites a block, such as btrfs.
func (h *writeHistory) saving() time.Duration {
	return min(max(h.unprepared-h.prepared, 0), 2*h.prepared)
}

// toPrepare returns how many bytes of zeroes a batch of the given size should write if it reaches unwritten blocks. Later batches use
// the blocks, so a small batch among large ones must not prepare many.
func (h *writeHistory) toPrepare(batch int64) int64 {
	timeToWriteTwice := time.Duration(max(batch, h.averageBatch)) * time.Second / assumedBandwidth
	switch {
	case timeToWriteTwice < h.saving():
		return min(max(batchesPrepared*batch, leastPrepared), mostPrepared)
	case h.prepared == 0: // the saving is unknown until a batch has found prepared blocks
		return min(max(2*batch, leastPrepared), mostPrepared)
	case batch <= smallBatch:
		return leastPrepared
	}
	return 0
}

// prepareBlocks allocates a file for a batch of the given size that ends at end. It returns how many bytes of zeroes are to be written
// behind the batch.
func (j *Journal) prepareBlocks(file *File, batch, end int64) int64 {
	if end <= file.prepared {
		return 0
	}
	wanted := j.history.toPrepare(batch)
	j.preallocate(file, end, wanted)
	if file.preallocRefused {
		return 0
	}
	return min(wanted, file.allocated-end) &^ (vfs.BlockSize - 1)
}

// preallocate allocates the file up to end. It allocates the wanted bytes behind end, too, as far as the file's bound and the disk's free space allow.
// If the allocation fails, the file is written without one: a disk that has no room for the batch reports that in the write.
func (j *Journal) preallocate(file *File, end, wanted int64) {
	if end+wanted <= file.allocated || file.preallocRefused {
		return
	}
	more := max(minPreallocation, wanted)
	if j.o.SpareBytes != nil {
		more = min(more, j.o.SpareBytes())
	}
	ahead := max(end, min(end+more, j.o.FileSize))
	if ahead <= file.allocated {
		return
	}
	if err := file.f.Allocate(ahead); err != nil {
		file.preallocRefused = true
		j.ahead.Store(0)
		j.o.Log.Debug("could not preallocate a journal file", "file", file.ID, "error", err)
	}
	file.allocated = ahead
}

// appendZeroes adds size bytes of zeroes to the parts of a write. It fills the last part's buffer first, and then repeats one buffer of zeroes.
func (j *Journal) appendZeroes(parts [][]byte, size int64) [][]byte {
	last := &parts[len(parts)-1]
	fitting := min(size, int64(cap(*last)-len(*last)))
	*last = append(*last, make([]byte, fitting)...)
	for size -= fitting; size > 0; size -= vfs.BufferSize {
		parts = append(parts, j.zeroBuffer()[:min(size, vfs.BufferSize)])
	}
	return parts
}

// zeroBuffer returns a buffer that is full of zeroes. The committer keeps it from its first use on.
func (j *Journal) zeroBuffer() []byte {
	if j.zeroes == nil {
		j.mu.Lock()
		j.zeroes = j.buffers.Take()[:vfs.BufferSize]
		j.mu.Unlock()
		clear(j.zeroes)
	}
	return j.zeroes
}
