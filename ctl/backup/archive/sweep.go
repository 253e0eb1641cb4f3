package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"warren/ctl/admin"
	"warren/metadata/base/clock"
)

// This file removes a standby's earlier cuts, and writes the kept parts that kept.go asks for. A sweep starts from the manifests that it
// finds, so the next sweep completes one that was interrupted at any point.

// ErrNotKept refuses to release a backup that is no kept part.
var ErrNotKept = errors.New("has no kept messages with that ID; warren standby status shows the IDs")

// Sweeper sweeps a standby's directory, and caches its manifests from round to round. The zero value is ready for use.
type Sweeper struct {
	// known has the manifests by ID. The kept parts among them lack their definitions, to save memory.
	known map[string]*Backup
	// compact marks the kept parts whose data files need no compaction.
	compact map[string]bool
	parts   []*Backup
}

// SweepOptions say what a sweep keeps.
type SweepOptions struct {
	// Cuts are the IDs of the backups that stay whole, the newest first. Newest, if not nil, is the manifest of the first.
	Cuts   []string
	Newest *Backup
	// Now is the primary's time, and FatesOf asks the primary about queues.
	Now     clock.Even
	FatesOf func(context.Context, []*Queue) ([]admin.QueueFate, error)
	// MaxBytes is the space that the kept parts may take. With nil, that is a share of the free space; see defaultShare.
	MaxBytes *int64
	// Compact allows the copying of kept messages out of data files that are mostly dead.
	Compact bool
	// MakeRoom says that the disk is full. If the sweep finds nothing else to remove, it gives up kept parts.
	MakeRoom bool
}

// SweepResult names what a sweep has removed before its time.
type SweepResult struct {
	// GivenUp are the kept parts for which there is no room.
	GivenUp []*Backup
	// Unreadable has an error for each earlier backup whose manifests are damaged.
	Unreadable []error
}

// Parts returns the kept parts as of the last sweep, the newest first.
func (s *Sweeper) Parts() []*Backup { return s.parts }

// Sweep removes all backups except o.Cuts and the kept parts, and the data files that those do not need. The directory must be open for
// writing. Error: vfs.ErrLocked while another command reads the directory.
func (s *Sweeper) Sweep(ctx context.Context, d *Dir, o SweepOptions) (r SweepResult, _ error) {
	// The lock is taken here only to find a reader early. It is not held while the primary is asked.
	if err := d.withoutReaders(func() error { return nil }); err != nil {
		return r, err
	}
	ids, err := d.IDs()
	if err != nil {
		return r, err
	}
	backups, unreadable, err := s.load(d, ids, o)
	if err != nil {
		return r, err
	}
	parts, err := chooseParts(ctx, backups, o)
	if err != nil {
		return r, err
	}
	o.MakeRoom = o.MakeRoom && len(o.Cuts)+len(parts) == len(backups)
	cuts := slices.DeleteFunc(backups, func(b *Backup) bool { return !slices.Contains(o.Cuts, b.ID) })
	if o.Compact {
		s.compactNext(ctx, d, parts)
	}
	surplus, err := s.chooseSurplus(d, cuts, parts, o)
	if err != nil {
		return r, err
	}
	parts = slices.DeleteFunc(parts, func(b *Backup) bool { return slices.Contains(surplus, b) })
	err = d.withoutReaders(func() error {
		r = SweepResult{GivenUp: surplus, Unreadable: unreadable}
		return s.apply(d, ids, cuts, parts)
	})
	return r, err
}

// withoutReaders runs f while no other command reads the directory. Error: vfs.ErrLocked.
func (d *Dir) withoutReaders(f func() error) error {
	guard := newDirAt(d.path)
	if err := guard.lock(formatFile, os.O_RDWR, unix.LOCK_EX); err != nil {
		return err
	}
	defer guard.Close()
	return f()
}

// load returns the manifests from the newest cut to the oldest backup. It leaves out a later manifest, which a round has written without
// recording it.
func (s *Sweeper) load(d *Dir, ids []string, o SweepOptions) (backups []*Backup, unreadable []error, _ error) {
	known := map[string]*Backup{}
	if o.Newest != nil {
		known[o.Newest.ID] = o.Newest
	}
	for _, id := range slices.Backward(ids) {
		if id > o.Cuts[0] {
			continue
		}
		b := cmp.Or(known[id], s.known[id])
		if b == nil {
			var err error
			b, _, err = d.Load(id)
			switch {
			case err != nil && (slices.Contains(o.Cuts, id) || !isCorruption(err)):
				return nil, nil, err
			case err != nil:
				unreadable = append(unreadable, err)
				continue
			}
			d.AdoptStamps(b)
			if b.IsKeptPart() {
				b = b.withOnly(b.Queues)
			}
		}
		known[id], backups = b, append(backups, b)
	}
	if len(backups) == 0 || backups[0].ID != o.Cuts[0] {
		return nil, nil, &DamageError{manifestFiles(o.Cuts[0])[0], os.ErrNotExist}
	}
	s.known = known
	maps.DeleteFunc(s.compact, func(id string, _ bool) bool { return known[id] == nil })
	return backups, unreadable, nil
}

// isCorruption reports whether an error of Load is due to the contents of the files. After any other error, such as a missing permission, a
// later attempt may succeed.
func isCorruption(err error) bool {
	return !errors.Is(err, ErrFormat) && !errors.Is(err, os.ErrPermission) && !errors.Is(err, unix.EMFILE) && !errors.Is(err, unix.EIO)
}

// chooseParts returns the kept parts. It asks the primary only if an earlier backup may have a last copy.
func chooseParts(ctx context.Context, backups []*Backup, o SweepOptions) ([]*Backup, error) {
	if len(backups) == len(o.Cuts) {
		return nil, nil
	}
	inDoubt := queuesInDoubt(backups)
	if len(inDoubt) == 0 {
		return nil, nil
	}
	answers, err := o.FatesOf(ctx, inDoubt)
	if err != nil {
		return nil, fmt.Errorf("ask the primary which queues were deleted: %w", err)
	}
	fates := Fates{}
	fates.add(answers)
	return keptParts(backups, o.Cuts, o.Now, fates), nil
}

// compactNext takes one step of the compaction of the first part that needs it, and replaces that element of parts. A part whose compaction
// fails stays in its files, and counts with their full size.
func (s *Sweeper) compactNext(ctx context.Context, d *Dir, parts []*Backup) {
	if s.compact == nil {
		s.compact = map[string]bool{}
	}
	for i, part := range parts {
		if s.compact[part.ID] && s.known[part.ID] == part {
			continue
		}
		w, err := d.continueWriter(part)
		next := part.withOnly(part.Queues)
		if err == nil {
			err = new(Compactor).Compact(ctx, w, next)
		}
		moved := err == nil && !maps.Equal(next.files(), part.files())
		s.compact[part.ID] = !moved && ctx.Err() == nil
		if moved {
			parts[i] = next
			return
		}
	}
}

// continueWriter makes a writer whose data files are numbered after those that an earlier backup has written. Files with a new ID would
// count as those of an interrupted backup.
func (d *Dir) continueWriter(b *Backup) (*Writer, error) {
	w := d.NewWriter(b.ID, b.Cluster)
	names, err := d.names(dataDir)
	for _, name := range names {
		var number int
		if _, err := fmt.Sscanf(name, b.ID+"-%d", &number); err == nil {
			w.files = max(w.files, number)
		}
	}
	return w, err
}

// chooseSurplus measures the parts, and returns those for which there is no room.
func (s *Sweeper) chooseSurplus(d *Dir, cuts, parts []*Backup, o SweepOptions) ([]*Backup, error) {
	if len(parts) == 0 {
		return nil, nil
	}
	sizes, err := d.DataFiles()
	if err != nil {
		return nil, err
	}
	for file := range filesOf(cuts) {
		delete(sizes, file)
	}
	limits := share{math.MaxInt64, math.MaxInt64} // if the disk does not tell its size, only a full disk costs parts
	var disk unix.Statfs_t
	if o.MaxBytes != nil {
		limits = share{*o.MaxBytes, *o.MaxBytes}
	} else if unix.Statfs(d.path, &disk) == nil && disk.Blocks > 0 {
		free := int64(disk.Bavail) * int64(disk.Bsize)
		for _, size := range sizes {
			free += size
		}
		for _, part := range parts {
			free += d.manifestBytes(part.ID)
		}
		limits = defaultShare(free)
	}
	var sized []sizedPart
	for _, part := range parts {
		var bytes int64
		for file := range part.files() {
			bytes += sizes[file]
			delete(sizes, file) // a file counts for one part only
		}
		if !s.compact[part.ID] && !o.MakeRoom { // the next rounds free the rest of its files
			bytes = min(bytes, part.Bytes())
		}
		sized = append(sized, sizedPart{part, bytes + d.manifestBytes(part.ID)})
	}
	if o.MakeRoom {
		return partsToMakeRoom(sized), nil
	}
	return surplusParts(sized, limits), nil
}

// manifestBytes is the size of a backup's manifest files.
func (d *Dir) manifestBytes(id string) (bytes int64) {
	for _, file := range manifestFiles(id) {
		if info, err := os.Stat(d.join(file)); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// filesOf returns the names of the data files that any of the backups needs.
func filesOf(backups []*Backup) map[string]bool {
	needed := map[string]bool{}
	for _, b := range backups {
		maps.Copy(needed, b.files())
	}
	return needed
}

// apply makes the directory consist of the cuts and the parts. It removes what it can before it writes, because the disk may be full. If a
// manifest cannot be replaced, the files of both its versions stay.
func (s *Sweeper) apply(d *Dir, ids []string, cuts, parts []*Backup) error {
	s.parts = parts
	stay := slices.Concat(cuts, parts)
	ids = slices.DeleteFunc(ids, func(id string) bool { return slices.ContainsFunc(stay, func(b *Backup) bool { return b.ID == id }) })
	changed := slices.DeleteFunc(slices.Clone(parts), func(b *Backup) bool { return s.known[b.ID] == b })
	needed := filesOf(stay)
	for _, part := range changed {
		maps.Copy(needed, s.known[part.ID].files())
	}
	if err := d.remove(&PruneResult{Removed: ids}, needed); err != nil || len(changed) == 0 {
		return err
	}
	for _, part := range changed {
		if err := d.replaceByPart(part); err != nil {
			delete(s.known, part.ID) // the next sweep reads which version the disk has
			return err
		}
		s.known[part.ID] = part
	}
	return d.remove(&PruneResult{}, filesOf(stay))
}

// replaceByPart overwrites a manifest with a kept part of it, which gets the manifest's definitions.
func (d *Dir) replaceByPart(part *Backup) error {
	old, _, err := d.Load(part.ID)
	if err != nil {
		return err
	}
	next := *part
	next.Definitions, next.Catalog = old.Definitions, old.Catalog
	return d.Commit(&next)
}

// Release removes the kept part with this ID, or all kept parts if id is empty, and the data files that only they need. It returns the parts.
// The directory must be open for writing. Errors: ErrNotKept, and vfs.ErrLocked while another command reads the directory.
func (d *Dir) Release(id string) (released []*Backup, _ error) {
	ids, err := d.IDs()
	if err != nil {
		return nil, err
	}
	var removal PruneResult
	needed := map[string]bool{}
	for _, other := range ids {
		b, _, err := d.Load(other)
		switch {
		case err != nil:
			return nil, err
		case b.IsKeptPart() && (id == "" || id == other):
			released, removal.Removed = append(released, b.withOnly(b.Queues)), append(removal.Removed, other)
		default:
			maps.Copy(needed, b.files())
		}
	}
	if id != "" && len(released) == 0 {
		return nil, fmt.Errorf("%s %w", d.path, ErrNotKept)
	}
	unfinished, err := d.UnfinishedFiles() // the follower's next round builds on these
	if err != nil {
		return nil, err
	}
	for _, file := range unfinished {
		needed[file] = true
	}
	return released, d.withoutReaders(func() error { return d.remove(&removal, needed) })
}
