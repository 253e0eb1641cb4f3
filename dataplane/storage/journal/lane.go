package journal

import (
	"errors"
	"fmt"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/record"
)

// lane is a separate journal file for one large message, and for the records that the same queue (stream) puts while the message is being
// written. The committer writes one buffer of the lane, a step, after each batch, so other streams never wait for the whole message.
//
// An empty file holds the lane's place in the sequence of files. The lane is written under a temporary name that Load removes, and replaces
// the empty file when it is complete. After a crash a stream therefore has all of its lane, or neither the lane nor anything later.
type lane struct {
	file *File

	// Guarded by Journal.mu until the last step is taken.
	stream       *Stream
	newestLSN    uint64          // the LSN of the stream's newest change in the lane
	parts        [][]byte        // the bytes that no step has taken yet
	size         int64           // the file's size with all that was put
	limit        int64           // size at which the stream needs another lane
	bytesInSteps int64           // how many bytes have been handed to steps
	written      int64           // how many bytes are synced
	digester     record.Digester // collects the digest, the list of the records without their messages

	f vfs.File // the file under its temporary name; only the committer uses it
}

// laneStep is the part of a lane that one commit writes.
type laneStep struct {
	lane *lane // nil if there is no lane to write
	off  int64
	buf  []byte
	last bool
}

// beginLane gives a stream a new lane for a record of the given length. It adds two files to the batch: the empty file that the lane will
// replace, and the file in which all other streams continue. The caller holds j.mu.
func (j *Journal) beginLane(s *Stream, length int) {
	file := j.beginFile()
	j.beginFile() // the other streams continue in this file
	file.unfinished.Store(true)
	start := file.frames.AppendMark(file.frames.AppendHeader(nil), file.frames.HeaderSize())
	s.lane = &lane{file: file, stream: s, limit: int64(length) + j.o.FileSize}
	s.lane.add(start)
	j.lanes = append(j.lanes, s.lane)
	j.requestCommit()
}

// add appends p to the bytes that the lane has yet to write, without copying them.
func (l *lane) add(p []byte) {
	l.parts = append(l.parts, p)
	l.size += int64(len(p))
}

// put adds a record to the lane. It copies the head, and keeps a reference to the body.
func (l *lane) put(head, body []byte, sum uint32) Pos {
	off := l.size
	l.add(append(l.file.frames.AppendFrame(nil, off, len(head)+len(body), sum), head...))
	l.add(body)
	l.digester.Add(head)
	return Pos{File: l.file.ID, Off: uint32(off), Size: uint32(l.size - off)}
}

// takeLaneStep takes the next buffer of the oldest lane, at the same time as the committer takes a batch. After the last step the stream's
// records go into the next batch, which is written after the lane is durable. The caller holds j.mu.
func (j *Journal) takeLaneStep() laneStep {
	if len(j.lanes) == 0 {
		return laneStep{}
	}
	l := j.lanes[0]
	st := laneStep{lane: l, off: l.bytesInSteps, buf: j.buffers.Take()}
	for len(l.parts) > 0 && len(st.buf) < cap(st.buf) {
		p := l.parts[0]
		n := min(len(p), cap(st.buf)-len(st.buf))
		st.buf, l.parts[0] = append(st.buf, p[:n]...), p[n:]
		if n == len(p) {
			l.parts[0], l.parts = nil, l.parts[1:]
		}
	}
	l.bytesInSteps += int64(len(st.buf))
	st.last = l.bytesInSteps == l.size
	if st.last && l.stream.lane == l {
		l.stream.lane = nil
	}
	return st
}

// commitLaneStep writes one step of a lane, if there is one. After the last step it puts the lane's file in place and removes the lane from the
// list.
func (j *Journal) commitLaneStep(st laneStep) error {
	l := st.lane
	if l == nil {
		return nil
	}
	err := j.retryWhileDiskFull(func() error { return j.writeLaneStep(st) })
	if err == nil && st.last {
		err = j.endLane(l)
	}
	if err != nil {
		return fmt.Errorf("write a large message to journal file %d: %w", l.file.ID, err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.buffers.Return(st.buf)
	l.written = l.bytesInSteps
	if st.last {
		j.lanes[0], j.lanes = nil, j.lanes[1:]
		j.flushed.Broadcast()
	}
	return nil
}

// writeLaneStep writes and syncs one step. The lane's file has a temporary name, which makes Load delete it after a crash.
func (j *Journal) writeLaneStep(st laneStep) (err error) {
	l := st.lane
	if l.f == nil {
		if l.f, err = j.o.FS.Create(j.path(l.file.ID) + droppedSuffix); err != nil {
			return err
		}
	}
	blocks := padded(st.buf)
	if err := vfs.WriteSync(l.f, st.off, j.keepInPageCache(), blocks); err != nil {
		return withBytesLacking(err, l.f, st.off+int64(len(blocks)))
	}
	j.metrics.bytes.Add(uint64(len(st.buf)))
	j.metrics.syncs.Add(1)
	return nil
}

// endLane renames a completely written lane over its empty file, writes its digest, and tells its stream that its changes are durable.
func (j *Journal) endLane(l *lane) error {
	file, path := l.file, j.path(l.file.ID)
	for _, do := range []func() error{
		func() error { return errors.Join(l.f.Truncate(l.size), l.f.Sync()) },
		func() error { return j.removeDigest(file.ID) }, // the old digest says that the file is empty
		func() error { return j.o.FS.Rename(path+droppedSuffix, path) },
		func() error { return j.o.FS.SyncDir(j.o.Dir) },
	} {
		if err := j.retryWhileDiskFull(do); err != nil {
			return err
		}
	}
	j.writeLaneDigest(file, l.size, l.digester.Take(nil))
	j.files.Lock()
	empty := file.f
	file.f, l.f = l.f, nil
	j.files.Unlock()
	file.size.Store(l.size)
	file.unfinished.Store(false)
	l.stream.advanceDurable(l.newestLSN)
	if j.o.OnCommit != nil {
		j.o.OnCommit(true) // true: a new file was begun
	}
	return empty.Close()
}

// closeLanes closes the files of the lanes that a failure has left unfinished. The caller holds j.mu, and the committer has ended.
func (j *Journal) closeLanes() (err error) {
	for _, l := range j.lanes {
		if l.f != nil {
			err = errors.Join(err, l.f.Close())
		}
	}
	j.lanes = nil
	return err
}

// ReopenStream returns a stream that replaces old, for a queue that is opened again. The new stream numbers its changes from the start, and
// inherits an unfinished lane, so its records follow all records of old. The old stream must not be used again. For onDurable see
// NewStream.
func (j *Journal) ReopenStream(old *Stream, onDurable func(uint64)) *Stream {
	s := NewStream(onDurable)
	j.mu.Lock()
	defer j.mu.Unlock()
	if l := old.lane; l != nil {
		l.stream, l.newestLSN = s, 0
		s.lane, old.lane = l, nil
	}
	return s
}
