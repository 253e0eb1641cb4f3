package pack

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/record"
)

// indexBit distinguishes the header of an index file from that of its pack, which has the same key. An index lists where the pack's
// messages are, in a single record after the header. There are two copies of it.
const indexBit = 1 << 61

// indexFrames returns the framing of a pack's index files.
func indexFrames(of record.Pack) record.Frames {
	return record.KeyedFrames(uint64(of.ID)|indexBit, of.Key)
}

// IndexPriorities makes new indexes include the messages' priorities. Releases before 0.8 would have to rebuild such an index.
func (s *Set) IndexPriorities() { s.indexesPriorities.Store(true) }

// encodeIndex returns the payload of a pack's index.
func (s *Set) encodeIndex(of record.Pack, locations *record.Locations) []byte {
	if s.indexesPriorities.Load() {
		return record.AppendIndex(nil, of, locations)
	}
	return record.AppendIndexWithoutPriorities(nil, of, locations)
}

// writeIndex writes the copies of an index that have the given suffixes. A failure is only logged, since the index can be rebuilt from the
// pack.
func (s *Set) writeIndex(of record.Pack, payload []byte, suffixes ...string) {
	frames := indexFrames(of)
	b := frames.Append(frames.AppendHeader(nil), frames.HeaderSize(), payload, nil)
	var failures error
	for _, suffix := range suffixes {
		path := s.indexPath(of.ID, suffix)
		if err := errors.Join(vfs.RemoveIfExists(s.o.FS, path), vfs.WriteFile(s.o.FS, path, b)); err != nil {
			failures = errors.Join(failures, err, vfs.RemoveIfExists(s.o.FS, path))
		}
	}
	if err := errors.Join(failures, s.o.FS.SyncDir(s.o.Indexes)); err != nil {
		s.o.Log.Warn("could not write the index of a pack", "file", s.Path(of.ID), "error", err)
	}
}

// readIndex returns the payload of one copy of a pack's index, or nil if that copy is missing or damaged.
func (s *Set) readIndex(of record.Pack, suffix string) []byte {
	frames := indexFrames(of)
	b, err := vfs.ReadFile(s.o.FS, s.indexPath(of.ID, suffix))
	if err != nil || int64(len(b)) < frames.HeaderSize() {
		return nil
	}
	payload, err := frames.Payload(b[frames.HeaderSize():], frames.HeaderSize())
	if err != nil || !record.IsIndexOf(payload, of) {
		return nil
	}
	return payload
}

// repairIndex returns the payload of a pack's index, or nil if both copies are unusable. If only one copy is unusable, it is rewritten from
// the other.
func (s *Set) repairIndex(of record.Pack) (payload []byte) {
	var bad []string
	for _, suffix := range indexSuffixes {
		if found := s.readIndex(of, suffix); found != nil {
			payload = found
		} else {
			bad = append(bad, suffix)
		}
	}
	if len(bad) > 0 {
		s.o.Log.Warn("rebuilding the index of a pack", "file", s.indexPath(of.ID, bad[0]))
	}
	if len(bad) > 0 && payload != nil {
		s.writeIndex(of, payload, bad...)
	}
	return payload
}

// indexSize returns about how many bytes both copies of an index with this payload take on disk.
func indexSize(payload []byte) int64 {
	return int64(len(indexSuffixes) * (record.MaxHeader + record.MaxOverhead + len(payload)))
}

// Locations lists a pack's messages, including those that have been removed since, and repairs its index. complete is false if the pack and
// both copies of the index are damaged. Only the intact records are listed then.
func (s *Set) Locations(p record.Pack) (locations *record.Locations, complete bool, err error) {
	return s.locations(p, nil)
}

// locations is Locations for a caller that may have read the index already.
func (s *Set) locations(p record.Pack, index []byte) (locations *record.Locations, complete bool, err error) {
	if index == nil {
		index = s.repairIndex(p)
	}
	if locations, err = record.DecodeIndex(index); err != nil {
		locations, complete, err = s.scanLocations(p)
		if err != nil || !complete {
			return locations, false, err
		}
		index = s.encodeIndex(p, locations)
		s.writeIndex(p, index, indexSuffixes[:]...)
	}
	isScattered := needsManySeeks(locations, p.Size)
	s.update(p.ID, func(p *Info) { p.IndexSize, p.Scattered = indexSize(index), isScattered })
	return locations, true, nil
}

// scanLocations lists a pack's messages by reading the whole pack, for a pack without a usable index. The list is sorted by queue and position, and
// of two messages at one position the later one comes last. complete is false if parts of the pack are damaged.
func (s *Set) scanLocations(p record.Pack) (locations *record.Locations, complete bool, err error) {
	content, err := vfs.ReadSkippingBadSectors(s.o.FS, s.Path(p.ID), nil)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, fmt.Errorf("read a pack: %w", err)
	}
	var found []record.Location
	holes, err := p.Frames().ScanAll(content, p.Size, func(off int64, size int, payload []byte) error {
		// Only TypeAppend and TypeInsert records hold messages. A pack that was a journal file has other records, too.
		rec, err := record.DecodeForIndex(payload)
		if rec.Type == record.TypeAppend || rec.Type == record.TypeInsert {
			found = append(found, record.Locate(&rec, off, size))
		}
		return err
	})
	if err != nil {
		return nil, false, fmt.Errorf("%s: %w", s.Path(p.ID), err)
	}
	slices.SortStableFunc(found, byPosition)
	locations = &record.Locations{}
	for _, l := range found {
		locations.Add(l)
	}
	return locations, len(holes) == 0, nil
}
