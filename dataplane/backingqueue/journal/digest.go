package journal

import (
	"errors"
	"fmt"
	"slices"

	"warren/dataplane/backingqueue/record"
	"warren/dataplane/vfs"
)

// Each journal file has a digest in another directory: what its records say, without the messages (package record). It is written
// without a sync, when the records are on disk and before they are confirmed. Only a power failure can take its last seconds,
// and the next start restores them from the file.
// What it says is true all the same: it names what is missing where a journal file is damaged, cut short or gone. There are two copies
// of it, so that a file and its digest may be damaged both.

// digestSuffixes are those of the copies.
var digestSuffixes = [...]string{".digest", ".digest2"}

// digestBit tells the header of a digest from that of its journal file, whose number and key it has.
const digestBit = 1 << 62

// digest is the one that is being written.
type digest struct {
	mu     vfs.DiskLock
	of     uint32     // 0: none
	copies []vfs.File // that are still written
	frames record.Frames
	off    int64 // where the next record goes
	told   int64 // end of what was written last
	buf    []byte
}

// news is what one batch says about one file, up to end.
type news struct {
	file  *File
	end   int64
	items []byte
}

// news takes what the digesters have gathered for a batch; j.mu is held.
func (j *Journal) news(chunks []chunk) []news {
	if j.o.Digests == "" {
		return nil
	}
	all := j.latest[:0]
	for i, c := range chunks {
		if i+1 == len(chunks) || chunks[i+1].file != c.file {
			all = append(all, news{c.file, c.end(), c.file.digester.Take(j.spareNews)})
			j.spareNews = nil
		}
	}
	j.latest = all
	return all
}

func (j *Journal) digestPaths(id uint32) (paths []string) {
	for _, suffix := range digestSuffixes {
		paths = append(paths, fmt.Sprintf("%s/%010d%s", j.o.Digests, id, suffix))
	}
	return paths
}

// tell adds what a batch says, which is on disk now. A digest that cannot be written ends where it is.
func (j *Journal) tell(all []news) {
	if len(all) == 0 {
		return
	}
	d := &j.digest
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range all {
		if d.of != n.file.ID {
			if j.file(n.file.ID) == nil {
				continue // dropped already: a digest without its file would mean that the file was lost
			}
			j.noteDigest(errors.Join(d.writeOut(), d.close()))
			j.noteDigest(d.begin(j.o.FS, j.digestPaths(n.file.ID), n.file))
		}
		if n.end > d.told { // the same end twice closes a digest
			j.noteDigest(d.write(n.end, n.items))
		}
	}
}

// tellWhole writes the digest of a complete file that has none.
func (j *Journal) tellWhole(file *File, end int64, items []byte) {
	if j.o.Digests == "" {
		return
	}
	var d digest
	err := d.begin(j.o.FS, j.digestPaths(file.ID), file)
	if err := errors.Join(err, d.write(end, items), d.close()); err != nil {
		j.o.Log.Warn("could not write the journal's digest", "file", j.path(file.ID), "error", err)
	}
}

// retell replaces the digest of a file that Load has found whole. Else damage that comes later would have no name.
func (j *Journal) retell(file *File, content []byte, whole []place) {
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
	b = frames.Append(b, int64(len(b)), head, nil) // closes it: no file is continued after a start
	for _, path := range j.digestPaths(file.ID) {
		if err := vfs.ReplaceFile(j.o.FS, path, b); err != nil {
			j.o.Log.Warn("could not write the journal's digest", "file", j.path(file.ID), "error", err)
		}
	}
}

func digestFrames(of *File) record.Frames {
	return record.KeyedFrames(uint64(of.ID)|digestBit, of.frames.Key())
}

func (j *Journal) noteDigest(err error) {
	if err != nil {
		j.o.Log.Warn("could not write the journal's digest", "file", j.path(j.digest.of), "error", err)
	}
}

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

// write adds what the journal file holds up to end. A copy for which that fails ends there.
func (d *digest) write(end int64, items []byte) (err error) {
	if len(d.copies) == 0 || end == 0 {
		return nil
	}
	at := d.off + int64(len(d.buf)) // the header may be in it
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

// endDigest closes the last one with a second record of the same end: nothing follows.
func (j *Journal) endDigest() {
	d := &j.digest
	d.mu.Lock()
	defer d.mu.Unlock()
	var err error
	if j.Err() == nil {
		err = d.write(d.told, nil)
	}
	j.noteDigest(errors.Join(err, d.close()))
}

// Forget removes what is left of a file that was lost: the next Load does not miss it any more.
func (j *Journal) Forget(id uint32) error {
	if err := j.removeDigest(id); err != nil {
		return fmt.Errorf("remove the digest of journal file %d: %w", id, err)
	}
	return nil
}

// removeDigest removes a digest durably. That there is none is no error. If the file has been taken out of the journal, none is begun
// for it afterwards.
func (j *Journal) removeDigest(id uint32) (err error) {
	if j.o.Digests == "" {
		return nil
	}
	d := &j.digest
	d.mu.Lock() // waits for one that is being begun
	if d.of == id {
		err = d.close()
	}
	d.mu.Unlock()
	for _, path := range j.digestPaths(id) {
		err = errors.Join(err, vfs.Forget(j.o.FS, path))
	}
	return errors.Join(err, j.o.FS.SyncDir(j.o.Digests))
}

// largeDigest is from which size on a digest is worth a sync. Dead letters make it grow fastest: each has two records of its origin.
const largeDigest = 256 << 10

// writeOut syncs a large digest that is complete. The kernel would write those of half a minute at once, and hold up every sync meanwhile.
func (d *digest) writeOut() (err error) {
	if d.off < largeDigest {
		return nil
	}
	for _, f := range d.copies {
		err = errors.Join(err, f.Sync())
	}
	return err
}
