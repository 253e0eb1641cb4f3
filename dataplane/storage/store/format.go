package store

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/record"
)

// Versions of the directory's layout. In layoutSegments, messages that outlive the journal are in segments. In layoutPacks, such messages
// are in packs.
const (
	layoutSegments = 1
	layoutPacks    = 2
)

// The file FORMAT has three lines: the layout's version, the store's owner (a random ID that its journal files carry too), and the CRC-32C
// of both. The second line also has Ownership.From, the number of the first journal file that carries the ID; a From of 0 means that the
// owner is unknown. Earlier builds wrote only the first line.
const (
	formatLine = "warren messages %d\n"
	ownerLine  = "store %x, journal files from %d on\n"
	sumLine    = "sum %08x\n"
)

// formatFile returns the content of FORMAT.
func formatFile(version int, by journal.Ownership) []byte {
	b := fmt.Appendf(nil, formatLine+ownerLine, version, by.Owner[:], by.From)
	return fmt.Appendf(b, sumLine, record.Checksum(b, nil))
}

// parseFormat parses the content of FORMAT. ok is false if it is damaged. A file from an earlier build has no owner.
func parseFormat(b []byte) (version int, by journal.Ownership, ok bool) {
	if _, err := fmt.Sscanf(string(b), formatLine, &version); err != nil {
		return 0, by, false
	}
	if string(b) == fmt.Sprintf(formatLine, version) {
		return version, by, true
	}
	var id []byte
	if _, err := fmt.Sscanf(string(b), formatLine+ownerLine, &version, &id, &by.From); err == nil && len(id) == len(by.Owner) {
		by.Owner = record.Owner(id)
		ok = string(b) == string(formatFile(version, by))
	}
	if !ok {
		return 0, journal.Ownership{}, false
	}
	return version, by, true
}

// checkFormat reads the layout's version and the store's owner from FORMAT, and refuses a newer layout. The keys of the journal files must
// confirm the owner, and supply it if FORMAT is damaged. FORMAT is rewritten if it is missing, damaged, without an owner, or another
// store's.
func (s *Store) checkFormat() error {
	b, err := vfs.ReadSkippingBadSectors(s.fs, s.dir("FORMAT"), nil)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	version, by, ok := parseFormat(b)
	if ok && version > layoutPacks {
		return fmt.Errorf("format %d, this build reads up to %d: %w", version, layoutPacks, ErrFormat)
	}
	s.layout = max(version, layoutSegments)
	s.packing.Store(s.layout == layoutPacks)
	// FORMAT stays as it is if it names an owner and the journal's files confirm that owner.
	if s.owner, err = journal.FindOwner(s.fs, s.dir("journal"), s.dir("digests"), by); err != nil || (by.From != 0 && s.owner == by) {
		return err
	}
	// A missing file, or an intact one without an owner from an earlier build, is no fault and is not logged.
	if len(b) > 0 && (!ok || by.From != 0) {
		s.log.Error("rewriting a file that is damaged or belongs to another store", "file", s.dir("FORMAT"))
	}
	if s.owner.Owner == (record.Owner{}) {
		_, _ = rand.Read(s.owner.Owner[:]) // never fails
	}
	return vfs.ReplaceFile(s.fs, s.dir("FORMAT"), formatFile(s.layout, s.owner))
}

// raiseLayout switches the store to packs once UsePacks has allowed them, or a start has found some. FORMAT is rewritten first, so that an
// older build refuses the store without touching it. On a full disk the file gets its room from the reserve, because the janitor
// can free no space before the switch.
func (s *Store) raiseLayout() error {
	allowed := s.mayPack.Load() || s.packing.Load()
	if s.layout == layoutPacks || !allowed {
		return nil
	}
	files := vfs.RetryingWhenFull(s.fs, s.releaseReserve)
	if err := vfs.ReplaceFile(files, s.dir("FORMAT"), formatFile(layoutPacks, s.owner)); err != nil {
		return fmt.Errorf("record the store's new format: %w", err)
	}
	s.layout = layoutPacks
	s.packing.Store(true)
	return nil
}
