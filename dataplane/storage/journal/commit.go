package journal

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
)

// commitLoop is the loop of the committer goroutine. Each round takes the batch of records that has gathered, makes it durable, notifies
// the queues (streams) that wrote them, and then writes one step of the oldest lane. The loop ends after Close or a failure.
func (j *Journal) commitLoop() {
	defer close(j.done)
	for {
		j.mu.Lock()
		for !j.commitRequested && !j.closing && j.err == nil && len(j.lanes) == 0 {
			j.wake.Wait()
		}
		if before := j.pending; j.coalescing.ShouldYield() { // Yield, so that queues that are ready to run can join this commit.
			j.mu.Unlock()
			runtime.Gosched()
			j.mu.Lock()
			j.coalescing.Observe(j.pending > before)
		}
		if j.err != nil {
			j.mu.Unlock()
			return
		}
		// The timer of SyncSoon is left running, because a running timer can be moved without waking a thread.
		j.commitRequested, j.syncSoonArmed = false, false
		last := j.closing && len(j.chunks) == 0 && len(j.streams) == 0 && len(j.lanes) == 0
		chunks, streams := j.chunks, j.streams
		j.chunks, j.streams, j.pending, j.bytesInFlight = nil, nil, 0, j.pending
		for _, s := range streams {
			// Each stream's newest change, identified by its log sequence number (LSN), becomes durable with this batch.
			s.committingLSN, s.inBatch = s.newestLSN, false
		}
		if n := len(chunks); n > 0 {
			// Writes cover whole blocks, so the next batch has to repeat this batch's last, incomplete block.
			j.tail = append(j.tail[:0], chunks[n-1].rest()...)
		}
		digestUpdate, laneStep := j.digestUpdate(chunks), j.takeLaneStep()
		gen := j.gen
		j.gen++
		j.mu.Unlock()
		j.copying[gen%2].Wait()
		if last {
			j.finishAtClose()
			return
		}
		if j.o.BeforeCommit != nil {
			j.o.BeforeCommit()
		}
		err := j.retryWhileDiskFull(func() error { return j.write(chunks) })
		if err == nil {
			j.publishDurableBatch(gen, chunks, streams, digestUpdate)
			err = j.commitLaneStep(laneStep)
		}
		if err != nil {
			j.Fail(err)
			return
		}
	}
}

// publishDurableBatch publishes the batch with the number gen, which has just become durable. It writes the batch to the digest (digest.go), raises
// the watermarks of the streams, returns the buffers, and wakes the callers of Flush.
func (j *Journal) publishDurableBatch(gen uint64, chunks []chunk, streams []*Stream, digestUpdate []digestUpdate) {
	j.appendToDigests(digestUpdate) // The digest comes first. Otherwise the loss of a confirmed batch could look like a write that a crash has cut off.
	for _, s := range streams {
		s.advanceDurable(s.committingLSN)
	}
	j.mu.Lock()
	if len(digestUpdate) > 0 {
		j.spareItems = digestUpdate[0].items
	}
	j.doneGen, j.bytesInFlight = gen, 0
	for _, c := range chunks {
		j.buffers.Return(c.buf)
	}
	j.flushed.Broadcast()
	j.mu.Unlock()
}

// write makes a batch durable. Each file is synced, and a new file's name too, before the next file is begun. After a full disk, write may
// be repeated with the same batch.
func (j *Journal) write(chunks []chunk) error {
	rotated := false
	for rest := chunks; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].file == rest[0].file {
			n++
		}
		if rest[0].beginsFile() {
			if err := j.create(rest[0].file); err != nil {
				return err
			}
			rotated = true
		}
		if err := j.writeFile(rest[:n]); err != nil {
			return err
		}
		if rotated {
			if err := j.o.FS.SyncDir(j.o.Dir); err != nil {
				return fmt.Errorf("sync the journal's directory: %w", err)
			}
		}
		rest = rest[n:]
	}
	if n := len(chunks); n > 0 {
		c := chunks[n-1]
		j.metrics.batches.Add(1)
		j.committed.Store(uint64(c.file.ID)<<32 | uint64(c.end())) // the position up to which everything is durable: file and offset
	}
	if j.o.OnCommit != nil {
		j.o.OnCommit(rotated)
	}
	return nil
}

// writeFile writes the chunks of one file, in whole blocks, and syncs it. Each chunk begins with a copy of the previous chunk's incomplete
// last block (rest), so that block is left out, except in the last chunk, where it is padded.
func (j *Journal) writeFile(chunks []chunk) error {
	file, parts, bytes := chunks[0].file, make([][]byte, 0, 4), 0
	for i := range chunks {
		c := &chunks[i]
		bytes += len(c.buf) - c.repeatedBytes
		whole := c.buf[:len(c.buf)-len(c.rest())]
		if i+1 == len(chunks) {
			whole = padded(c.buf)
		}
		if len(whole) > 0 {
			parts = append(parts, whole)
		}
	}
	last := &chunks[len(chunks)-1]
	end := (last.end() + vfs.BlockSize - 1) &^ (vfs.BlockSize - 1)
	zeroes := j.prepareBlocks(file, int64(bytes), end)
	parts = j.appendZeroes(parts, zeroes)
	began := time.Now()
	if err := vfs.WriteSync(file.f, chunks[0].off, j.keepInPageCache(), parts...); err != nil {
		return fmt.Errorf("write journal file %d: %w", file.ID, withBytesLacking(err, file.f, end))
	}
	took := time.Since(began)
	// The write history decides how many zeroes later batches write ahead (prepare.go).
	j.history.note(int64(bytes), took, end <= file.prepared)
	file.prepared = max(file.prepared, end+zeroes)
	if j.o.OnSynced != nil {
		j.o.OnSynced(took, bytes)
	}
	j.metrics.nanos.Add(uint64(took))
	j.metrics.bytes.Add(uint64(bytes))
	j.metrics.syncs.Add(1)
	if !file.preallocRefused {
		// ahead counts the bytes that are allocated and not written.
		j.ahead.Store(max(0, file.allocated-last.end())) // a repeated write may go to a file that has been trimmed
	}
	return nil
}

// Commits returns how many writes the journal has made durable since it was opened, their total size, and the total time that they took.
func (j *Journal) Commits() (writes, bytes uint64, took time.Duration) {
	return j.metrics.syncs.Load(), j.metrics.bytes.Load(), time.Duration(j.metrics.nanos.Load())
}

// padded fills the last block of b with zeroes.
func padded(b []byte) []byte {
	whole := b[:(len(b)+vfs.BlockSize-1)&^(vfs.BlockSize-1)]
	clear(whole[len(b):])
	return whole
}

// keepInPageCache reports whether the next write should stay in the page cache, because its messages will soon be read.
func (j *Journal) keepInPageCache() bool { return j.o.KeepCached != nil && j.o.KeepCached() }

// trimPreallocated cuts a file that takes no more records to the size that was written, which frees the space that was allocated ahead. So only the
// newest file of a journal ends in zeroes.
func (j *Journal) trimPreallocated(file *File) error {
	if file == nil || file.allocated == 0 {
		return nil
	}
	if err := errors.Join(file.f.Truncate(file.size.Load()), file.f.Sync()); err != nil {
		return fmt.Errorf("end journal file %d: %w", file.ID, err)
	}
	file.allocated = 0
	j.ahead.Store(0)
	return nil
}

// create trims the file that was written last, and then creates the given file on disk.
func (j *Journal) create(file *File) error {
	if file.f != nil {
		return nil // An earlier attempt has created it, and then found the disk full.
	}
	if err := j.trimPreallocated(j.writing); err != nil {
		return err
	}
	f, err := j.o.FS.Create(j.path(file.ID))
	if err != nil {
		return fmt.Errorf("create journal file %d: %w", file.ID, err)
	}
	j.files.Lock()
	file.f = f
	j.files.Unlock()
	j.writing = file
	return nil
}

// finishAtClose is the committer's last action at Close. It ends the last file with a mark, so that damage in the last batch can be told
// from a torn write. It then wakes the callers of Flush.
func (j *Journal) finishAtClose() {
	if j.cur != nil && j.cur.f != nil {
		if err := j.end(j.cur); err != nil {
			j.Fail(err)
		}
	}
	j.mu.Lock()
	j.doneGen = j.gen
	j.flushed.Broadcast()
	j.mu.Unlock()
}

// end durably appends a mark to a file, records the new end in the digest, and trims the file.
func (j *Journal) end(file *File) error {
	off, repeatedBytes := file.size.Load(), len(j.tail)
	buf := file.frames.AppendMark(append(vfs.Buffer(0), j.tail...), off)
	mark := []chunk{{file: file, off: off - int64(repeatedBytes), repeatedBytes: repeatedBytes, buf: buf}}
	if err := j.retryWhileDiskFull(func() error { return j.write(mark) }); err != nil {
		return err
	}
	file.size.Add(int64(len(buf) - repeatedBytes))
	j.appendToDigests([]digestUpdate{{file: file, end: file.size.Load()}})
	return j.trimPreallocated(file)
}

// Fail ends the journal because of err, which is a failure of the journal itself or of other work of the store. Records that are not
// durable yet are lost. Every later call returns the error, which wraps backingqueue.ErrFatal.
func (j *Journal) Fail(err error) {
	err = fmt.Errorf("%w: %w", backingqueue.ErrFatal, err)
	j.mu.Lock()
	first := j.err == nil
	if first {
		j.err = err
	}
	j.chunks, j.streams = nil, nil
	j.wake.Broadcast()
	j.flushed.Broadcast()
	j.mu.Unlock()
	if !first {
		return
	}
	j.o.Log.Error("storage failed; the node stops writing", "error", err)
	if j.o.OnFatal != nil {
		j.o.OnFatal(err)
	}
}
