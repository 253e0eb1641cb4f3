package pack

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"warren/dataplane/backingqueue"
	"warren/dataplane/backingqueue/record"
	"warren/dataplane/vfs"
)

// Records are read together if no more than readGap lies between them, up to readStep bytes at once.
const (
	readGap  = 64 << 10
	readStep = 1 << 20
)

// Read checks the records at some locations of a pack, which it sorts by their offsets. visit gets each payload, which is valid during
// the call, or nil if the record is damaged or missing.
func (s *Set) Read(p record.Pack, locations []record.Location, visit func(l record.Location, payload []byte)) error {
	slices.SortFunc(locations, func(a, b record.Location) int { return cmp.Compare(a.Off, b.Off) })
	read, frames := vfs.ReaderAround(s.file(p.ID).content), p.Frames()
	var buf []byte
	for len(locations) > 0 {
		from, n := int64(locations[0].Off), 1
		for n < len(locations) && int64(locations[n].Off)-locations[n-1].End() <= readGap && locations[n].End()-from <= readStep {
			n++
		}
		buf = append(buf[:0], make([]byte, locations[n-1].End()-from)...)
		if err := read(buf, from); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("read a pack: %w", err)
		}
		for _, l := range locations[:n] {
			payload, _ := frames.Payload(buf[int64(l.Off)-from:l.End()-from], int64(l.Off))
			visit(l, payload)
		}
		locations = locations[n:]
	}
	return nil
}

// identify reads what a file says of itself. It returns backingqueue.ErrDamaged, and the size, if the header cannot be read.
func (s *Set) identify(id uint32) (p record.Pack, err error) {
	f, err := s.o.FS.Open(s.Path(id))
	if err != nil {
		return p, err
	}
	defer f.Close()
	if p.Size, err = f.Size(); err != nil {
		return p, err
	}
	header := make([]byte, record.MaxHeader)
	if err := vfs.ReaderAround(f)(header, 0); err != nil {
		return p, err
	}
	frames, err := record.ReadAnyHeader(header)
	p.ID, p.Header, p.Key = id, frames.File(), frames.Key()
	return p, err
}

const replaced = "was replaced by a different file"

// Inspect compares a pack's size and header with what they should be. fault ends a sentence for the log, and is empty if they agree.
func (s *Set) Inspect(p record.Pack) (fault string, err error) {
	found, err := s.identify(p.ID)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "is missing", nil
	case errors.Is(err, backingqueue.ErrDamaged):
		return "has no readable header", nil
	case err != nil:
		return "", fmt.Errorf("%s: %w", s.Path(p.ID), err)
	case found.Key != p.Key || found.Header != p.Header:
		return replaced, nil
	case found.Size < p.Size:
		return fmt.Sprintf("is damaged from %d to %d", found.Size, p.Size), nil
	}
	return "", nil
}
