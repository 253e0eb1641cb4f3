package pack

import (
	"errors"
	"fmt"
	"io/fs"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// Records are read together if no more than maxReadGap lies between them, up to maxReadSize bytes at once. A larger record is read in pieces.
const (
	maxReadGap  = 64 << 10
	maxReadSize = 1 << 20
)

// reader reads and checks the records of one pack.
type reader struct {
	frames record.Frames
	readAt func(b []byte, off int64) error
	buf    []byte // has maxReadSize bytes
}

func (s *Set) reader(p record.Pack, buf []byte) reader {
	return reader{frames: p.Frames(), readAt: vfs.ReaderSkippingBadSectors(s.file(p.ID).content), buf: buf}
}

// read returns the bytes from one offset to another, which are valid until the next call. Missing or unreadable parts are returned as
// zeroes.
func (r reader) read(from, to int64) ([]byte, error) {
	b := r.buf[:to-from]
	clear(b)
	if err := r.readAt(b, from); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read a pack: %w", err)
	}
	return b, nil
}

// readAll checks the records of some entries, which are sorted by their offsets. keep gets the payload of each intact record that is not
// read in pieces.
func (r reader) readAll(entries []*entry, keep func(e *entry, payload []byte)) (err error) {
	for len(entries) > 0 {
		if first := entries[0]; first.readInPieces() {
			if first.intact, err = r.readLarge(first.Location, func(uint32) {}, func([]byte) {}); err != nil {
				return err
			}
			entries = entries[1:]
			continue
		}
		from, n := int64(entries[0].Off), 1
		for n < len(entries) && int64(entries[n].Off)-entries[n-1].End() <= maxReadGap && entries[n].End()-from <= maxReadSize {
			n++
		}
		b, err := r.read(from, entries[n-1].End())
		if err != nil {
			return err
		}
		for _, e := range entries[:n] {
			if payload, err := r.frames.Payload(b[int64(e.Off)-from:e.End()-from], int64(e.Off)); err == nil {
				e.intact = true
				keep(e, payload)
			}
		}
		entries = entries[n:]
	}
	return nil
}

// readLarge reads one record in pieces. begin is told the checksum of the payload, and piece gets the payload's parts in order.
func (r reader) readLarge(l record.Location, begin func(sum uint32), piece func([]byte)) (intact bool, err error) {
	payloadAt := int64(l.Off) + int64(r.frames.FrameSize())
	frame, err := r.read(int64(l.Off), payloadAt)
	if err != nil {
		return false, err
	}
	want, ok := r.frames.PayloadSum(frame, int64(l.Off), int64(l.Size))
	if !ok {
		return false, nil
	}
	begin(want)
	var sum uint32
	for from := payloadAt; from < l.End(); from += maxReadSize {
		b, err := r.read(from, min(from+maxReadSize, l.End()))
		if err != nil {
			return false, err
		}
		sum = record.AddToSum(sum, b)
		piece(b)
	}
	return sum == want, nil
}

// readIdentity reads the size of a pack's file, and the number and key in its header. If the header is not valid, it returns the size together
// with backingqueue.ErrDamaged.
func (s *Set) readIdentity(id uint32) (p record.Pack, err error) {
	f, err := s.o.FS.Open(s.Path(id))
	if err != nil {
		return p, err
	}
	defer f.Close()
	if p.Size, err = f.Size(); err != nil {
		return p, err
	}
	header := make([]byte, record.MaxHeader)
	if err := vfs.ReaderSkippingBadSectors(f)(header, 0); err != nil {
		return p, err
	}
	frames, err := record.ReadAnyHeader(header)
	p.ID, p.Header, p.Key = id, frames.File(), frames.Key()
	return p, err
}

// Inspect compares a pack's size and header with what they should be. fault is empty if they agree, and otherwise completes a sentence for
// the log, such as "is missing".
func (s *Set) Inspect(p record.Pack) (fault string, err error) {
	v, err := s.inspect(p)
	return v.fault, err
}

// inspection is the result of inspecting a pack. The zero value stands for a pack whose size and header are right.
type inspection struct {
	fault   string // completes a sentence for the log, such as "is missing"
	foreign bool   // another file has the pack's name
}

// inspect compares the file of a pack with the size, number and key that the manifest has for it.
func (s *Set) inspect(p record.Pack) (inspection, error) {
	found, err := s.readIdentity(p.ID)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return inspection{fault: "is missing"}, nil
	case errors.Is(err, backingqueue.ErrDamaged):
		return inspection{fault: "has no readable header"}, nil
	case err != nil:
		return inspection{}, fmt.Errorf("%s: %w", s.Path(p.ID), err)
	case found.Key != p.Key || found.Header != p.Header:
		return inspection{fault: "was replaced by a different file", foreign: true}, nil
	case found.Size < p.Size:
		return inspection{fault: fmt.Sprintf("is damaged from %d to %d", found.Size, p.Size)}, nil
	}
	return inspection{}, nil
}
