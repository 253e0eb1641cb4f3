package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/record"
)

// This file reads the journal when a node starts, and decides for each unreadable part what has happened to it. A torn end was never
// confirmed to a publisher, and is cut off. A hole had been durable, so its messages may have been confirmed. The Visitor is told of them,
// so that their queues do not pass for complete copies.

// unknownEnd stands for the end of a hole whose real end is unknown.
const unknownEnd = 1 << 62

// Damage says what is wrong with one file of the journal. Each file has a digest, from which Load finds out what was lost.
type Damage struct {
	File uint32
	What string // a sentence for the log, without the file's name
	// Foreign says that the file is not the one that this store wrote. It is not part of the journal and may be moved away.
	Foreign bool

	told    *told   // the digest that says what the file held; nil if none can be used
	unknown []int64 // the offsets of the holes that the digest does not cover, ascending
}

// Visitor receives the journal's records and losses, in the order in which they were written.
type Visitor interface {
	// Record is called for each record. The payload is valid only during the call. If pos has size 0, the record is missing from its file
	// and was recovered from the digest. Such a record never holds a message.
	Record(pos Pos, payload []byte) error
	// Lost is called for messages that the digest lists and the file has lost.
	Lost(file uint32, op record.Op) error
	// Unknown is called where records are lost and the digest does not say which.
	Unknown(file uint32)
}

// Load opens the journal in o.Dir, passes its content to the visitor, and finds out what is damaged. It truncates a torn end of the newest
// file, which is what a crash left of an unfinished write. Nothing can be written before Start. Load returns record.ErrFormat if a file is
// newer than this build.
func Load(o Options, to Visitor) (*Journal, []Damage, error) {
	j := newJournal(o)
	if err := j.openFiles(); err != nil {
		return nil, nil, errors.Join(err, j.closeFiles())
	}
	digests, err := j.readDigests()
	if err != nil {
		return nil, nil, errors.Join(err, j.closeFiles())
	}
	if err := j.inspect(digests, to); err != nil {
		return nil, nil, errors.Join(err, j.closeFiles())
	}
	j.committed.Store(uint64(j.nextFile) << 32) // File<<32|Off: all existing files count as durable
	for _, f := range j.files.order {
		j.o.Version = max(j.o.Version, f.frames.Version())
	}
	return j, j.damages, nil
}

// Version returns the format version of new files: that of Options, or that of an existing file if it is newer. Call it only before Start.
func (j *Journal) Version() int { return j.o.Version }

// PossiblyTruncatedFiles returns the files for which Load could not rule out that they have lost records at their end.
func (j *Journal) PossiblyTruncatedFiles() []uint32 { return j.maybeTruncated }

// openFiles opens the journal files in the directory, oldest first, and deletes what is left of dropped files and unfinished lanes.
func (j *Journal) openFiles() error {
	names, err := listOwnFiles(j.o.FS, j.o.Dir)
	if err != nil {
		return fmt.Errorf("list the journal: %w", err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, droppedSuffix) {
			if err := j.o.FS.Remove(j.o.Dir + "/" + name); err != nil {
				return fmt.Errorf("remove the remains of a dropped journal file: %w", err)
			}
			continue
		}
		id, err := strconv.ParseUint(strings.TrimSuffix(name, suffix), 10, 32)
		if err != nil || !strings.HasSuffix(name, suffix) {
			j.o.Log.Warn("unknown file in the journal's directory", "file", name)
			continue
		}
		f, err := j.o.FS.Open(j.o.Dir + "/" + name)
		if err != nil {
			return fmt.Errorf("open journal file: %w", err)
		}
		j.addFile(&File{ID: uint32(id), f: f})
		j.nextFile = uint32(id) + 1
	}
	return j.syncAndUncacheNewest()
}

// syncAndUncacheNewest makes sure that the newest file is read as it is on the disk. After a failed sync, the page cache may hold data that the
// disk lacks, so the cache is dropped. After a crash of the process, data and names may not be durable yet, so they are synced.
func (j *Journal) syncAndUncacheNewest() error {
	if len(j.files.order) == 0 {
		return nil
	}
	newest := j.files.order[len(j.files.order)-1]
	if err := errors.Join(newest.f.Sync(), newest.f.Uncache(), j.o.FS.SyncDir(j.o.Dir)); err != nil {
		return fmt.Errorf("sync journal file %d: %w", newest.ID, err)
	}
	return nil
}

func (j *Journal) closeFiles() (err error) {
	j.files.Lock()
	defer j.files.Unlock()
	for _, f := range j.files.order {
		if f.f != nil {
			err = errors.Join(err, f.f.Close())
		}
	}
	j.files.order, j.files.m = nil, map[uint32]*File{}
	return err
}

// inspect goes through the files that exist and the files that are missing, in the order of their IDs, and shows the visitor what each of
// them held.
func (j *Journal) inspect(digests map[uint32]*digests, to Visitor) error {
	there := slices.Clone(j.files.order)
	missing, err := j.missing(there, digests)
	if err != nil {
		return err
	}
	for i, file := range there {
		for len(missing) > 0 && missing[0] < file.ID {
			if err := j.inspectMissing(missing[0], digests[missing[0]], to); err != nil {
				return err
			}
			missing = missing[1:]
		}
		if err := j.inspectFile(file, digests[file.ID], i+1 == len(there), to); err != nil {
			return err
		}
	}
	for _, id := range missing {
		if err := j.inspectMissing(id, digests[id], to); err != nil {
			return err
		}
	}
	return nil
}

// inspectMissing records that a file is gone, and shows the visitor what the file's digest says of it.
func (j *Journal) inspectMissing(id uint32, all *digests, to Visitor) error {
	d := Damage{File: id, What: "is missing"}
	_, t := all.voteOnKey(j.o.Ownership, id, nil)
	d.applyDigest(t, []record.Hole{{To: unknownEnd}})
	return j.damaged(d, digestMerger{}, to)
}

// damaged records the damage d, marks its file as damaged or lost, and shows the visitor what the file held. w has the file's intact
// records, if there are any.
func (j *Journal) damaged(d Damage, w digestMerger, to Visitor) error {
	j.damages = append(j.damages, d)
	if file := j.file(d.File); file != nil {
		file.damaged = true
	} else {
		j.lost = append(j.lost, d.File)
	}
	return j.visitFile(&d, w, to)
}

// visitFile shows the visitor the intact records in w, merged with what the digest in d says of the lost records.
func (j *Journal) visitFile(d *Damage, w digestMerger, to Visitor) error {
	w.to, w.file, w.unknown = to, d.File, d.unknown
	if err := w.all(d.told); err != nil {
		return fmt.Errorf("%s: %w", j.path(d.File), err)
	}
	return nil
}

// missing returns the IDs of the files that were lost, ascending. A file is lost if its number lies between those of existing files, or if
// only its digest is left, since dropping a file removes the digest first. An older build that knows no digests leaves them behind when it
// drops files. That case shows in newer files without a digest, and such stale digests are removed.
func (j *Journal) missing(there []*File, digests map[uint32]*digests) (ids []uint32, err error) {
	gone := map[uint32]bool{}
	for i := 1; i < len(there); i++ {
		for id := there[i-1].ID + 1; id < there[i].ID; id++ {
			gone[id] = true
		}
	}
	for id := range digests {
		j.nextFile = max(j.nextFile, id+1)
		if j.file(id) != nil {
			continue
		}
		if slices.ContainsFunc(there, func(f *File) bool { return f.ID > id && digests[f.ID] == nil }) {
			if err := j.removeDigest(id); err != nil {
				return nil, fmt.Errorf("remove a digest without a journal file: %w", err)
			}
			continue
		}
		gone[id] = true
	}
	return slices.Sorted(maps.Keys(gone)), nil
}

// applyDigest decides how far the digest t, which may be nil, explains the ascending holes of a file. It keeps t if t can be used, and records the
// offsets of the holes that reach beyond t. A hole without a known end counts as explained if the digest is complete.
func (d *Damage) applyDigest(t *told, holes []record.Hole) {
	end := int64(0) // the digest describes the file up to this offset
	if t != nil && !t.damagedInside {
		d.told, end = t, t.end
	}
	for _, h := range holes {
		endsWithDigest := h.To >= unknownEnd && d.told != nil && !t.mayBeIncomplete
		if h.To > end && !endsWithDigest {
			d.unknown = append(d.unknown, max(h.From, end))
		}
	}
}

// inspectFile reads one file, shows the visitor what it holds, and cuts a torn end. The file and its digests vote on the file's key. So a
// damaged header is survived and a file from another store is recognised. last says that the file is the newest one.
func (j *Journal) inspectFile(file *File, all *digests, last bool, to Visitor) (err error) {
	content, err := j.readFileInto(file.ID, j.content)
	if err != nil {
		return err
	}
	j.content = content
	d := Damage{File: file.ID}
	var own *record.Key
	file.frames, err = record.ReadHeader(content, uint64(file.ID))
	if errors.Is(err, record.ErrFormat) {
		return fmt.Errorf("%s: %w", j.path(file.ID), err)
	} else if err == nil {
		k := file.frames.Key()
		own = &k
	}
	key, t := all.voteOnKey(j.o.Ownership, file.ID, own)
	switch {
	case key == nil && last && all == nil && !record.HasVersion1Mark(content, uint64(file.ID)): // nothing shows that a record was ever written to the file
		return j.removeHeaderless(file)
	case key == nil && own == nil:
		d.What = "has no readable header"
	case key == nil, own != nil && *own != *key:
		d.What = "was replaced by a different file"
	case own == nil:
		file.frames = record.FramesOf(uint64(file.ID), *key)
	}
	if d.What != "" {
		d.Foreign = true
		d.applyDigest(t, []record.Hole{{To: unknownEnd}})
		return errors.Join(j.detachAndClose(file), j.damaged(d, digestMerger{}, to))
	}
	damages := len(j.damages)
	err = j.inspectContent(file, content, own != nil, t, last, to)
	if err == nil && len(j.damages) == damages && !all.complete(file) {
		j.rewriteDigest(file, content, j.whole)
	}
	return err
}

// inspectContent scans the records of a file whose key is known. It tells holes in what had been durable from a torn end, shows the visitor
// the records and the losses, and cuts the torn end. header says whether the file's own header was readable, t is the file's best digest or
// nil, and last says that the file is the newest one.
func (j *Journal) inspectContent(file *File, content []byte, header bool, t *told, last bool, to Visitor) error {
	// synced is the offset up to which the file is known to have been durable. A bad record below it is a hole, and one above it a torn
	// end.
	size, synced := int64(len(content)), int64(0)
	if !last {
		synced = size - int64(zeroes(content)) // A full disk can prevent a file from being truncated to its written size.
	}
	if t != nil {
		synced = max(synced, t.end)
	}
	holes, end, err := j.scanIntactRecords(file, content, synced)
	// If the machine has not failed (PageCacheIntact), a bad record that does not look like an unfinished write was damaged later. The scan is then
	// repeated with all written bytes counted as durable.
	if written := size - int64(zeroes(content)); err == nil && end < written && j.o.PageCacheIntact && !file.frames.IsTornWrite(content, end) {
		holes, end, err = j.scanIntactRecords(file, content, written)
	}
	if err != nil {
		return err
	}
	file.size.Store(end)
	// The file may have lost records at its end unnoticed in three cases. With noDigest, nothing says how long the file was. With cutShort,
	// the file ends in a bad record without the preallocated zeroes that follow a torn write. With ahead, the newest file reaches beyond a
	// digest that was never closed, so later records may have been confirmed without a trace in the digest.
	ahead := last && t != nil && t.mayBeIncomplete && max(end, size-int64(zeroes(content))) > t.end
	noDigest := t == nil || t.damagedInside || t.end == 0
	cutShort := end < size && zeroes(content) == 0
	if noDigest || cutShort || ahead {
		j.maybeTruncated = append(j.maybeTruncated, file.ID)
	}
	if t != nil && end < t.end {
		holes = append(holes, record.Hole{From: end, To: unknownEnd})
	} else if n := len(holes); n > 0 && holes[n-1].To == end && size-int64(zeroes(content)) != end {
		holes[n-1].To = unknownEnd // zeroes or garbage cross the known end, and may have replaced more
	}
	d, w := Damage{File: file.ID}, digestMerger{frames: file.frames, content: content, whole: j.whole}
	d.applyDigest(t, holes)
	if !header {
		holes = append([]record.Hole{{To: min(size, file.frames.HeaderSize())}}, holes...)
	}
	if n := len(holes); n > 0 {
		d.What = fmt.Sprintf("is damaged from %d to %d", holes[0].From, min(holes[n-1].To, max(size, synced)))
		err = j.damaged(d, w, to)
	} else {
		err = j.visitFile(&Damage{File: file.ID}, w, to)
	}
	if err == nil && end < size {
		err = j.cut(file, end, zeroes(content[end:]) == len(content[end:]))
	}
	return err
}

// scanIntactRecords scans a file's content, and stores the places of its intact records in j.whole. For synced and the results see record.Frames.Scan.
func (j *Journal) scanIntactRecords(file *File, content []byte, synced int64) (holes []record.Hole, end int64, err error) {
	j.whole = j.whole[:0]
	return file.frames.Scan(content, synced, func(off int64, size int, _ []byte) error {
		j.whole = append(j.whole, recordSpan{off, size})
		return nil
	})
}

// detachAndClose takes a file out of the journal's list and closes it. The file stays on the disk.
func (j *Journal) detachAndClose(file *File) error {
	j.files.Lock()
	delete(j.files.m, file.ID)
	j.files.order = slices.DeleteFunc(j.files.order, func(f *File) bool { return f == file })
	j.files.Unlock()
	return file.f.Close()
}

// removeHeaderless removes the newest file, which a crash left without a header.
func (j *Journal) removeHeaderless(file *File) error {
	j.o.Log.Warn("removing an unfinished journal file, left by a crash", "file", j.path(file.ID))
	if err := errors.Join(j.detachAndClose(file), j.o.FS.Remove(j.path(file.ID)), j.o.FS.SyncDir(j.o.Dir)); err != nil {
		return fmt.Errorf("remove journal file %d: %w", file.ID, err)
	}
	if j.nextFile == file.ID+1 {
		j.nextFile = file.ID // Reuse the ID, because a gap in the IDs would mean that a file was lost.
	}
	return nil
}

// cut durably truncates a file at end. zeroes says that only space that was allocated ahead is cut, which needs no warning.
func (j *Journal) cut(file *File, end int64, zeroes bool) error {
	if !zeroes {
		j.o.Log.Warn("truncating the journal's torn end", "file", j.path(file.ID), "at", end)
	}
	if err := errors.Join(file.f.Truncate(end), file.f.Sync()); err != nil {
		return fmt.Errorf("truncate journal file %d at %d: %w", file.ID, end, err)
	}
	return nil
}

// zeroes is how many bytes at the end of b are 0.
func zeroes(b []byte) int { return len(b) - len(bytes.TrimRight(b, "\x00")) }

// Replay passes the same records and losses to a visitor as Load did. Call it only before Start.
func (j *Journal) Replay(to Visitor) error {
	damages := j.damages
	for _, file := range j.Files() {
		for len(damages) > 0 && damages[0].File < file.ID {
			if err := j.visitFile(&damages[0], digestMerger{}, to); err != nil {
				return err
			}
			damages = damages[1:]
		}
		d := Damage{File: file.ID}
		if len(damages) > 0 && damages[0].File == file.ID {
			d, damages = damages[0], damages[1:]
		}
		if err := j.replayFile(&d, to); err != nil {
			return err
		}
	}
	for i := range damages {
		if err := j.visitFile(&damages[i], digestMerger{}, to); err != nil {
			return err
		}
	}
	j.damages, j.whole, j.content = nil, nil, nil
	return nil
}

// replayFile reads the file d.File again, and shows the visitor its records and the losses that Load has recorded in d.
func (j *Journal) replayFile(d *Damage, to Visitor) (err error) {
	file := j.file(d.File)
	if j.content, err = j.readFileInto(d.File, j.content); err != nil {
		return err
	}
	content := j.content[:min(int64(len(j.content)), file.size.Load())]
	if _, _, err := j.scanIntactRecords(file, content, int64(len(content))); err != nil {
		return err
	}
	return j.visitFile(d, digestMerger{frames: file.frames, content: content, whole: j.whole}, to)
}

// Scan calls visit for every intact record of a file that is on disk, and returns the parts that are damaged or missing. The payloads stay
// valid. It returns fs.ErrNotExist if the file was dropped, or nothing of it is written yet.
func (j *Journal) Scan(id uint32, visit func(pos Pos, payload []byte) error) ([]record.Hole, error) {
	file := j.file(id)
	written := j.committed.Load()
	if file == nil || id > uint32(written>>32) {
		return nil, fmt.Errorf("read journal file %d: %w", id, fs.ErrNotExist)
	}
	end := file.size.Load()
	if id == uint32(written>>32) {
		end = int64(uint32(written)) // the file is still being written
	}
	content, err := j.readFileInto(id, nil)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // A file that another program has removed counts as empty.
		return nil, err
	}
	return file.frames.ScanAll(content, end, func(off int64, size int, p []byte) error {
		return visit(Pos{File: id, Off: uint32(off), Size: uint32(size)}, p)
	})
}

// readFileInto reads a whole file, into b if b is large enough. Sectors that cannot be read come back as zeroes.
func (j *Journal) readFileInto(id uint32, b []byte) ([]byte, error) {
	b, err := vfs.ReadSkippingBadSectors(j.o.FS, j.path(id), b)
	if err != nil {
		return nil, fmt.Errorf("read journal file: %w", err)
	}
	return b, nil
}
