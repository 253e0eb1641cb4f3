package journal

import (
	"errors"
	"fmt"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/record"
)

// lane is a file with one large entry, and with what its stream puts while that is written. The committer writes one buffer of it after
// each batch, so other streams never wait for the whole.
//
// An empty file keeps its place in the row of files. The lane is written under a name that Load removes, and replaces the empty file when
// it is complete. After a crash a stream therefore has all of its lane, or neither the lane nor anything later.
type lane struct {
	file *File

	// Guarded by Journal.mu until the last step is taken.
	stream   *Stream
	logged   uint64   // the stream's newest change in it
	parts    [][]byte // the bytes that no step has taken yet
	size     int64    // the file's size with all that was put
	limit    int64    // size at which the stream needs another lane
	taken    int64    // how many bytes have been handed to steps
	written  int64    // how many bytes are synced
	digester record.Digester

	f vfs.File // the file under its temporary name; only the committer uses it
}

// step is the part of a lane that one commit writes.
type step struct {
	lane *lane // nil: there is none
	off  int64
	buf  []byte
	last bool
}

// beginLane gives a stream a new lane for a record of the given length. It adds two files to the batch: the lane's empty placeholder, and
// the file in which all other streams go on. The caller holds j.mu.
func (j *Journal) beginLane(s *Stream, length int) {
	file := j.beginFile()
	j.beginFile() // the others go on behind it
	file.unfinished.Store(true)
	start := file.frames.AppendMark(file.frames.AppendHeader(nil), file.frames.HeaderSize())
	s.lane = &lane{file: file, stream: s, limit: int64(length) + j.o.FileSize}
	s.lane.add(start)
	j.lanes = append(j.lanes, s.lane)
	j.kick()
}

// add appends p to the bytes that the lane has yet to write, without copying them.
func (l *lane) add(p []byte) {
	l.parts = append(l.parts, p)
	l.size += int64(len(p))
}

// put adds a record. It copies the head and keeps the body.
func (l *lane) put(head, body []byte, sum uint32) Pos {
	off := l.size
	l.add(append(l.file.frames.AppendFrame(nil, off, len(head)+len(body), sum), head...))
	l.add(body)
	l.digester.Add(head)
	return Pos{File: l.file.ID, Off: uint32(off), Size: uint32(l.size - off)}
}

// takeStep takes the next buffer of the oldest lane, together with a batch; j.mu is held. After the last step the stream's records go into
// the next batch, which is written after the lane is durable.
func (j *Journal) takeStep() step {
	if len(j.lanes) == 0 {
		return step{}
	}
	l := j.lanes[0]
	st := step{lane: l, off: l.taken, buf: j.buffers.Take()}
	for len(l.parts) > 0 && len(st.buf) < cap(st.buf) {
		p := l.parts[0]
		n := min(len(p), cap(st.buf)-len(st.buf))
		st.buf, l.parts[0] = append(st.buf, p[:n]...), p[n:]
		if n == len(p) {
			l.parts[0], l.parts = nil, l.parts[1:]
		}
	}
	l.taken += int64(len(st.buf))
	st.last = l.taken == l.size
	if st.last && l.stream.lane == l {
		l.stream.lane = nil
	}
	return st
}

// commitStep writes one step of a lane, if there is one. After the last step it puts the lane's file in place and removes the lane from the
// list.
func (j *Journal) commitStep(st step) error {
	l := st.lane
	if l == nil {
		return nil
	}
	err := j.persist(func() error { return j.writeStep(st) })
	if err == nil && st.last {
		err = j.endLane(l)
	}
	if err != nil {
		return fmt.Errorf("write a large message to journal file %d: %w", l.file.ID, err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.buffers.Return(st.buf)
	l.written = l.taken
	if st.last {
		j.lanes[0], j.lanes = nil, j.lanes[1:]
		j.flushed.Broadcast()
	}
	return nil
}

// writeStep writes and syncs one step. The lane's file has a temporary name, which makes Load delete it after a crash.
func (j *Journal) writeStep(st step) (err error) {
	l := st.lane
	if l.f == nil {
		if l.f, err = j.o.FS.Create(j.path(l.file.ID) + droppedSuffix); err != nil {
			return err
		}
	}
	blocks := padded(st.buf)
	if err := vfs.WriteSync(l.f, st.off, j.keep(), blocks); err != nil {
		return withBytesLacking(err, l.f, st.off+int64(len(blocks)))
	}
	j.metrics.bytes.Add(uint64(len(st.buf)))
	j.metrics.syncs.Add(1)
	return nil
}

// endLane renames a completely written lane over its empty placeholder, writes its digest, and tells its stream that its changes are
// durable.
func (j *Journal) endLane(l *lane) error {
	file, path := l.file, j.path(l.file.ID)
	for _, do := range []func() error{
		func() error { return errors.Join(l.f.Truncate(l.size), l.f.Sync()) },
		func() error { return j.removeDigest(file.ID) }, // it says that the file is empty
		func() error { return j.o.FS.Rename(path+droppedSuffix, path) },
		func() error { return j.o.FS.SyncDir(j.o.Dir) },
	} {
		if err := j.persist(do); err != nil {
			return err
		}
	}
	j.tellWhole(file, l.size, l.digester.Take(nil))
	j.files.Lock()
	empty := file.f
	file.f, l.f = l.f, nil
	j.files.Unlock()
	file.size.Store(l.size)
	file.unfinished.Store(false)
	l.stream.reach(l.logged)
	if j.o.OnCommit != nil {
		j.o.OnCommit(true)
	}
	return empty.Close()
}

// closeLanes closes what a failure has left unfinished; j.mu is held, and the committer has ended.
func (j *Journal) closeLanes() (err error) {
	for _, l := range j.lanes {
		if l.f != nil {
			err = errors.Join(err, l.f.Close())
		}
	}
	j.lanes = nil
	return err
}

// Continue returns a stream that replaces old, for a queue that is opened again. The new stream numbers its changes from the start, and
// inherits an unfinished lane, so its records follow all records of old. The old stream must not be used again. For onDurable see
// NewStream.
func (j *Journal) Continue(old *Stream, onDurable func(uint64)) *Stream {
	s := NewStream(onDurable)
	j.mu.Lock()
	defer j.mu.Unlock()
	if l := old.lane; l != nil {
		l.stream, l.logged = s, 0
		s.lane, old.lane = l, nil
	}
	return s
}
