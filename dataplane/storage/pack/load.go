package pack

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// loadConcurrency is how many packs are opened concurrently, to hide the latency of a network volume.
const loadConcurrency = 16

// Loader receives the results of Load, oldest pack first.
type Loader interface {
	// Message is called for each message that a pack's index lists. lost says that the message is known to be damaged or missing.
	Message(pack uint32, l record.Location, lost bool)
	// Damaged is called for a damaged pack, before its messages. The parameter what completes a sentence for the log, such as "is missing".
	Damaged(pack uint32, what string)
	// Foreign is called for a file that has a pack's name but is not that pack. It must move the file away.
	Foreign(path string) error
	// Obsolete is offered a pack that the manifest no longer lists. The pack is deleted unless Obsolete has moved the file away.
	Obsolete(p record.Pack) (taken bool)
}

// Load fills a new Set from the disk. m is the journal's manifest, or zero if the journal has none. Older packs that the manifest no longer
// lists are deleted, and packs that are newer than the manifest are accepted as they are.
func (s *Set) Load(m record.Manifest, to Loader) error {
	s.SkipTo(m.Next) // m.Next is the ID that the next pack was to get
	for _, p := range m.Packs {
		s.add(Info{Pack: p})
	}
	err := s.eachUnlisted(s.o.Dir, suffix, func(id uint32) error {
		p, err := s.readIdentity(id)
		if id < m.Next && err == nil && to.Obsolete(p) {
			return nil
		} else if id < m.Next {
			return s.o.FS.Remove(s.Path(id))
		}
		if errors.Is(err, backingqueue.ErrDamaged) {
			s.SkipTo(id + 1)
			to.Damaged(id, "has no readable header")
			return to.Foreign(s.Path(id))
		}
		if err == nil {
			s.add(Info{Pack: p})
		}
		return err
	})
	if err != nil {
		return err
	}
	for some := range slices.Chunk(s.Files(), loadConcurrency) {
		if err := s.loadConcurrently(some, to); err != nil {
			return err
		}
	}
	// Finally, the index files that belong to no pack are deleted. Each index has two copies, with different suffixes.
	for _, suffix := range indexSuffixes {
		remove := func(id uint32) error { return s.o.FS.Remove(s.indexPath(id, suffix)) }
		err = errors.Join(err, s.eachUnlisted(s.o.Indexes, suffix, remove))
	}
	return err
}

// eachUnlisted visits the files of a directory that belong to no pack of the Set.
func (s *Set) eachUnlisted(dir, suffix string, visit func(id uint32) error) error {
	names, err := s.o.FS.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		base, ok := strings.CutSuffix(name, suffix)
		// A file's name has the low 30 bits of the ID as ten digits. IDBits are the two high bits, which mark an ID as that of a pack.
		number, err := strconv.ParseUint(base, 10, 30)
		id := uint32(number) | IDBits
		if !ok || err != nil || base != fmt.Sprintf("%010d", number) || s.Has(id) {
			continue
		}
		if err := visit(id); err != nil {
			return fmt.Errorf("%s/%s: %w", dir, name, err)
		}
	}
	return nil
}

// loadConcurrently reads the headers and indexes of some packs concurrently, and then reports their messages to the Loader, oldest pack first.
func (s *Set) loadConcurrently(packs []Info, to Loader) error {
	verdicts, indexes := make([]inspection, len(packs)), make([][]byte, len(packs))
	var reading errgroup.Group
	for i, p := range packs {
		reading.Go(func() (err error) {
			indexes[i] = s.readIndex(p.Pack, indexSuffixes[0])
			verdicts[i], err = s.inspect(p.Pack)
			return err
		})
	}
	if err := reading.Wait(); err != nil {
		return err
	}
	for i, p := range packs {
		if err := s.load(p.Pack, verdicts[i], indexes[i], to); err != nil {
			return err
		}
	}
	return nil
}

// load reports the messages of one pack to the Loader. v is the result of inspecting the pack, and index is the first copy of its index, or
// nil. The messages themselves are read and checked only if something is wrong with the pack.
func (s *Set) load(p record.Pack, v inspection, index []byte, to Loader) error {
	fault := v.fault
	if v.foreign {
		if err := to.Foreign(s.Path(p.ID)); err != nil {
			return err
		}
	}
	locations, complete, err := s.locations(p, index)
	switch {
	case err != nil:
		return err
	case fault == "" && complete:
		for l := range locations.All {
			to.Message(p.ID, l, false)
		}
		return nil
	case fault == "":
		fault = "is damaged"
	}
	s.MarkDamaged(p.ID)
	to.Damaged(p.ID, fault)
	return s.Check(Source{p, locations}, func(l record.Location, intact bool) { to.Message(p.ID, l, !intact) })
}
