package store

import (
	"encoding/binary"

	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
)

// manifest is the store's own stream in the journal, whose records say which packs and journal files must exist. Store.work guards it.
type manifest struct {
	stream journal.Stream
	at     journal.Pos // where the newest list of packs is in the journal
	next   uint32      // packs from this ID on are newer than that list
}

// putManifest logs the list of packs, without those that are about to be dropped.
func (s *Store) putManifest(without []pack.Info) error {
	m := s.packs.Manifest(without)
	// False: the record holds no message, so a full disk does not refuse it.
	at, err := s.j.Put(&s.manifest.stream, 0, record.AppendManifest(nil, m), nil, false)
	if err == nil {
		s.manifest.at, s.manifest.next = at, m.Next
	}
	return err
}

// putOldest logs the ID of the first journal file above after, as the oldest file that is still needed. Without that record, a start could
// not tell that the oldest files are lost.
func (s *Store) putOldest(after uint32) error {
	payload := binary.AppendUvarint(record.Head(nil, record.TypeOldest, 0, 0), uint64(s.j.NextFileID(after)))
	_, err := s.j.Put(&s.manifest.stream, 0, payload, nil, false)
	return err
}

// commitManifest logs the oldest journal file and the list of packs, leaving out the packs in without, and waits until both are durable.
func (s *Store) commitManifest(without []pack.Info) error {
	if err := s.putOldest(0); err != nil {
		return err
	}
	if err := s.putManifest(without); err != nil {
		return err
	}
	return s.j.Flush()
}
