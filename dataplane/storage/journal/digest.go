package journal

import (
	"errors"
	"fmt"
	"slices"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/record"
)

// Each journal file has a digest, a file in another directory that lists the file's records without the messages (package record). If a
// journal file is damaged, cut short or gone, its digest shows exactly what is missing. The digest is written without a sync, after the
// records are on disk and before they are confirmed. So only a power failure can cost its last seconds, and the next start restores them
// from the journal file. Even an incomplete digest is correct as far as it goes. There are two copies of it, in case a file and its digest
// are both damaged.

// digestSuffixes are the file name suffixes of the two copies of a digest.
var digestSuffixes = [...]string{".digest", ".digest2"}

// digestBit distinguishes the header of a digest from that of its journal file, which has the same number and key.
const digestBit = 1 << 62

// digest is the digest that is being written, with both of its copies.
type digest struct {
	mu     vfs.DiskLock
	of     uint32     // the ID of the journal file that it describes; 0 if there is none yet
	copies []vfs.File // the copies that are open and have had no write error
	frames record.Frames
	off    int64 // where the next record goes
	told   int64 // the offset in the journal file up to which the digest describes it
	buf    []byte
}

// digestUpdate holds the digest items for the records that one batch adds to one journal file. The records end at the offset end.
type digestUpdate struct {
	file  *File
	end   int64
	items []byte
}

// digestUpdate returns the digest items of a batch, for each file that the batch writes to. The caller holds j.mu.
func (j *Journal) digestUpdate(chunks []chunk) []digestUpdate {
	if j.o.Digests == "" {
		return nil
	}
	all := j.digestUpdates[:0]
	for i, c := range chunks {
		if i+1 == len(chunks) || chunks[i+1].file != c.file {
			all = append(all, digestUpdate{c.file, c.end(), c.file.digester.Take(j.spareItems)})
			j.spareItems = nil
		}
	}
	j.digestUpdates = all
	return all
}

func (j *Journal) digestPaths(id uint32) (paths []string) {
	for _, suffix := range digestSuffixes {
		paths = append(paths, fmt.Sprintf("%s/%010d%s", j.o.Digests, id, suffix))
	}
	return paths
}

// appendToDigests appends the items of a durable batch to the digests, and begins a new digest for each new file. Errors are only logged, and a digest
// that cannot be written stays incomplete.
func (j *Journal) appendToDigests(all []digestUpdate) {
	if len(all) == 0 {
		return
	}
	d := &j.digest
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range all {
		if d.of != n.file.ID {
			if j.file(n.file.ID) == nil {
				continue // The file was dropped already. A digest without its file would mean that the file was lost.
			}
			j.logDigestError(errors.Join(d.syncIfLarge(), d.close()))
			j.logDigestError(d.begin(j.o.FS, j.digestPaths(n.file.ID), n.file))
		}
		if n.end > d.told { // The same end must not be written twice, because that marks a digest as closed.
			j.logDigestError(d.write(n.end, n.items))
		}
	}
}

// writeLaneDigest writes the whole digest of a finished lane at once.
func (j *Journal) writeLaneDigest(file *File, end int64, items []byte) {
	if j.o.Digests == "" {
		return
	}
	var d digest
	err := d.begin(j.o.FS, j.digestPaths(file.ID), file)
	if err := errors.Join(err, d.write(end, items), d.close()); err != nil {
		j.o.Log.Warn("could not write the journal's digest", "file", j.path(file.ID), "error", err)
	}
}

// rewriteDigest writes both copies of a file's digest anew from the file's records, after Load has found the file intact and a copy incomplete.
// Without a digest, later damage to the file could not be traced to particular messages.
func (j *Journal) rewriteDigest(file *File, content []byte, whole []recordSpan) {
	if j.o.Digests == "" || len(whole) == 0 {
		return
	}
	var digester record.Digester
	for _, p := range whole {
		digester.Add(p.payload(file.frames, content))
	}
	frames, head := digestFrames(file), record.DigestHead(file.size.Load())
	b := frames.AppendHeader(nil)
	b = frames.Append(b, int64(len(b)), head, digester.Take(nil))
	b = frames.Append(b, int64(len(b)), head, nil) // This marks the digest as closed, because no file is continued after a start.
	for _, path := range j.digestPaths(file.ID) {
		if err := vfs.ReplaceFile(j.o.FS, path, b); err != nil {
			j.o.Log.Warn("could not write the journal's digest", "file", j.path(file.ID), "error", err)
		}
	}
}

// digestFrames returns the framing for the digest of a journal file. The digest has the file's key, and the file's number with digestBit
// set.
func digestFrames(of *File) record.Frames {
	return record.KeyedFrames(uint64(of.ID)|digestBit, of.frames.Key())
}

// logDigestError logs an error in writing the current digest, if there was one. The journal goes on without the digest.
func (j *Journal) logDigestError(err error) {
	if err != nil {
		j.o.Log.Warn("could not write the journal's digest", "file", j.path(j.digest.of), "error", err)
	}
}

// begin creates the copies of a journal file's digest. The header stays in the buffer until the first write. A copy that cannot be created
// is left out, and its error is returned.
func (d *digest) begin(fsys vfs.FS, paths []string, of *File) (err error) {
	d.of, d.off, d.told = of.ID, 0, 0
	for _, path := range paths {
		f, createErr := fsys.Create(path)
		if createErr != nil {
			err = errors.Join(err, createErr)
			continue
		}
		d.copies = append(d.copies, f)
	}
	d.frames = digestFrames(of)
	d.buf = d.frames.AppendHeader(d.buf[:0])
	return err
}

// write appends one record to each copy, with the items that describe the journal file up to the offset end. A copy whose write fails is
// closed and gets no further records.
func (d *digest) write(end int64, items []byte) (err error) {
	if len(d.copies) == 0 || end == 0 {
		return nil
	}
	at := d.off + int64(len(d.buf)) // the buffer may already hold the header
	d.buf = d.frames.Append(d.buf, at, record.DigestHead(end), items)
	d.copies = slices.DeleteFunc(d.copies, func(f vfs.File) bool {
		_, failed := f.WriteAt(d.buf, d.off)
		if failed != nil {
			err = errors.Join(err, failed, f.Close())
		}
		return failed != nil
	})
	d.off += int64(len(d.buf))
	d.buf, d.told = d.buf[:0], end
	return err
}

func (d *digest) close() (err error) {
	for _, f := range d.copies {
		err = errors.Join(err, f.Close())
	}
	d.copies = nil
	return err
}

// endDigest closes the current digest at Close. It repeats the last end offset in an empty record, which tells the next Load that the
// digest is complete. After a failure of the journal, that record is left out.
func (j *Journal) endDigest() {
	d := &j.digest
	d.mu.Lock()
	defer d.mu.Unlock()
	var err error
	if j.Err() == nil {
		err = d.write(d.told, nil)
	}
	j.logDigestError(errors.Join(err, d.close()))
}

// RemoveDigest removes the digest of a journal file, so that the next Load does not report the file as missing.
func (j *Journal) RemoveDigest(id uint32) error {
	if err := j.removeDigest(id); err != nil {
		return fmt.Errorf("remove the digest of journal file %d: %w", id, err)
	}
	return nil
}

// removeDigest durably removes both copies of a file's digest. A missing digest is no error. If the file has already left the journal, the
// committer begins no new digest for it.
func (j *Journal) removeDigest(id uint32) (err error) {
	if j.o.Digests == "" {
		return nil
	}
	d := &j.digest
	d.mu.Lock() // waits if the committer is just creating a digest
	if d.of == id {
		err = d.close()
	}
	d.mu.Unlock()
	for _, path := range j.digestPaths(id) {
		err = errors.Join(err, vfs.RemoveIfExists(j.o.FS, path))
	}
	return errors.Join(err, j.o.FS.SyncDir(j.o.Digests))
}

// largeDigest is the size from which a digest is synced when it is complete. Dead letters make a digest grow fastest, because each has two
// records of its origin.
const largeDigest = 256 << 10

// syncIfLarge syncs a complete digest if it is large. Otherwise the kernel would write back the digests of half a minute at once, and delay
// every sync of the journal meanwhile.
func (d *digest) syncIfLarge() (err error) {
	if d.off < largeDigest {
		return nil
	}
	for _, f := range d.copies {
		err = errors.Join(err, f.Sync())
	}
	return err
}
