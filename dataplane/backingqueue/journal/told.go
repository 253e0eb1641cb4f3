package journal

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren/dataplane/backingqueue/record"
	"warren/dataplane/vfs"
)

// told is what a digest says, as read at start.
type told struct {
	frames  record.Frames
	content []byte
	end     int64 // the journal file had been on disk up to here
	holed   bool  // something is missing before the end: it says nothing but end
	cut     bool  // something is missing at its own end
	open    bool  // there may have been more: it was cut, or the process was killed before it wrote that
}

// digests are those of one journal file. A file that is there and cannot be read has no told, but proves that there was a journal file.
type digests struct {
	found int
	told  []*told
}

// readDigests reads the digests that there are.
func (j *Journal) readDigests() (map[uint32]*digests, error) {
	all := map[uint32]*digests{}
	if j.o.Digests == "" {
		return all, nil
	}
	names, err := ownNames(j.o.FS, j.o.Digests)
	if err != nil {
		return nil, fmt.Errorf("list the journal's digests: %w", err)
	}
	for _, name := range names {
		path := j.o.Digests + "/" + name
		if strings.HasSuffix(name, vfs.NextSuffix) { // retell has failed
			if err := j.o.FS.Remove(path); err != nil {
				return nil, fmt.Errorf("remove an unfinished digest: %w", err)
			}
			continue
		}
		base, suffix, _ := strings.Cut(name, ".")
		id, err := strconv.ParseUint(base, 10, 32)
		if err != nil || "."+suffix != digestSuffixes[0] && "."+suffix != digestSuffixes[1] {
			j.o.Log.Warn("unknown file among the journal's digests", "file", path)
			continue
		}
		d := all[uint32(id)]
		if d == nil {
			d = &digests{}
			all[uint32(id)] = d
		}
		d.found++
		t, err := j.readDigest(path, id)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if t != nil {
			d.told = append(d.told, t)
		}
	}
	for id, d := range all {
		for _, t := range d.told {
			t.open = t.cut || t.open && all[id+1] == nil // the next file's digest is begun after this one is complete
		}
	}
	return all, nil
}

// readDigest returns nil if the file says nothing: it was begun at a crash, or is damaged.
func (j *Journal) readDigest(path string, id uint64) (*told, error) {
	content, err := vfs.ReadAround(j.o.FS, path, nil)
	if err != nil {
		return nil, err
	}
	t := &told{content: content}
	if t.frames, err = record.ReadHeader(content, id|digestBit); errors.Is(err, record.ErrFormat) {
		return nil, err
	} else if err != nil {
		return nil, nil
	}
	whole, closed := t.frames.HeaderSize(), false
	holes, _, err := t.frames.Scan(content, int64(len(content)), func(off int64, size int, payload []byte) error {
		end, err := record.Digested(payload, nil)
		whole, closed, t.end = off+int64(size), end == t.end, end
		return err
	})
	t.open, t.cut = !closed, len(holes) > 0
	t.holed = len(holes) > 0 && holes[0].From < whole
	return t, err
}

// each calls f for all that a digest says, with the offset in the journal file that the record ends before.
func (t *told) each(f func(before int64, op record.Op) error) error {
	_, _, err := t.frames.Scan(t.content, int64(len(t.content)), func(_ int64, _ int, payload []byte) error {
		before, err := record.Digested(payload, nil)
		if err != nil {
			return err
		}
		var failed error
		_, err = record.Digested(payload, func(op record.Op) {
			if failed == nil {
				failed = f(before, op)
			}
		})
		return errors.Join(failed, err)
	})
	return err
}

// pick finds out which key a journal file was written with, and returns the best digest that has it. own is the key that the file itself
// has, nil if it has none. Of files that do not name their store, the majority counts.
func (d *digests) pick(by Ownership, id uint32, own *record.Key) (key *record.Key, best *told) {
	votes := map[record.Key]int{}
	vote := func(k record.Key) {
		if k != (record.Key{}) && by.From != 0 && id >= by.From && k.Owner() != by.Owner {
			return // another store's
		}
		votes[k]++
		if key == nil || votes[k] > votes[*key] {
			key = &k
		}
	}
	if own != nil {
		vote(*own)
	}
	if d == nil {
		return key, nil
	}
	for _, t := range d.told {
		vote(t.frames.Key())
	}
	for _, t := range d.told {
		if key != nil && t.frames.Key() == *key && (best == nil || best.holed && !t.holed || best.holed == t.holed && t.end > best.end) {
			best = t
		}
	}
	return key, best
}

// complete says whether each copy tells of all that a file holds.
func (d *digests) complete(file *File) bool {
	return d != nil && len(d.told) == len(digestSuffixes) && !slices.ContainsFunc(d.told, func(t *told) bool {
		return t.holed || t.end < file.size.Load() || t.frames.Key() != file.frames.Key()
	})
}

// place is where a whole record stands in a file.
type place struct {
	off  int64
	size int
}

func (p place) payload(frames record.Frames, content []byte) []byte {
	return content[p.off+int64(frames.FrameSize()) : p.off+int64(p.size)]
}

// telling goes through what a file held, in the order in which it was written: what is whole, and what its digest says of the rest.
type telling struct {
	to      Visitor
	file    uint32
	frames  record.Frames
	content []byte
	whole   []place // what was not visited yet
	unknown []int64 // where something is missing of which no digest tells, ascending
}

func (w *telling) payload() []byte { return w.whole[0].payload(w.frames, w.content) }

// visit visits the next whole record.
func (w *telling) visit() error {
	p := w.whole[0]
	w.gaps(p.off)
	payload := w.payload()
	w.whole = w.whole[1:]
	return w.to.Record(Pos{File: w.file, Off: uint32(p.off), Size: uint32(p.size)}, payload)
}

// gaps tells of what is missing and unknown in front of the offset.
func (w *telling) gaps(off int64) {
	for len(w.unknown) > 0 && w.unknown[0] <= off {
		w.to.Unknown(w.file)
		w.unknown = w.unknown[1:]
	}
}

// all goes through the file. t is nil if no digest is wanted or can be used.
func (w *telling) all(t *told) error {
	if t != nil {
		if err := t.each(w.op); err != nil {
			return err
		}
	}
	for len(w.whole) > 0 {
		if err := w.visit(); err != nil {
			return err
		}
	}
	w.gaps(1 << 62)
	return nil
}

// op compares what the digest says with what is there.
func (w *telling) op(before int64, op record.Op) error {
	if op.Payload != nil {
		if len(w.whole) > 0 && w.whole[0].off < before && bytes.Equal(w.payload(), op.Payload) {
			return w.visit()
		}
		return w.to.Record(Pos{File: w.file}, op.Payload)
	}
	for op.Count > 0 {
		lost := op
		if len(w.whole) > 0 && w.whole[0].off < before {
			rec, err := record.DecodeSlim(w.payload())
			if err != nil {
				return err
			}
			entry := rec.Type == record.TypeAppend || rec.Type == record.TypeInsert
			if n := rec.Number - op.Number; entry && rec.Queue == op.Queue && n < op.Count && rec.Entry.Seq == op.Seq+n {
				lost.Count = n
			}
		}
		if lost.Count > 0 {
			if err := w.to.Lost(w.file, lost); err != nil {
				return err
			}
		}
		op.Seq, op.Number, op.Count = op.Seq+lost.Count, op.Number+lost.Count, op.Count-lost.Count
		if op.Count > 0 {
			if err := w.visit(); err != nil {
				return err
			}
			op.Seq, op.Number, op.Count = op.Seq+1, op.Number+1, op.Count-1
		}
	}
	return nil
}

// Ownership says whose the files of a journal are: those from the number From on name the owner in their keys, if From is not 0.
type Ownership struct {
	Owner record.Owner
	From  uint32
}

// FindOwner finds out whose the files of the journal in dir are, by what most of them and of the digests say. said is what is written down
// elsewhere, which may be damaged or another store's: it counts as one more file, and decides a tie. If it is not confirmed, From is above
// all files that there are.
func FindOwner(fsys vfs.FS, dir, digests string, said Ownership) (Ownership, error) {
	votes, next := map[record.Owner]int{}, uint32(1)
	if said.From != 0 {
		votes[said.Owner]++
	}
	found := said.Owner
	for _, d := range []string{dir, digests} {
		names, err := ownNames(fsys, d)
		if err != nil {
			return said, fmt.Errorf("list the journal: %w", err)
		}
		for _, name := range names {
			base, _, _ := strings.Cut(name, ".")
			id, err := strconv.ParseUint(base, 10, 32)
			if err != nil {
				continue
			}
			next = max(next, uint32(id)+1)
			if uint32(id) < said.From {
				continue // it may be older than the owner
			}
			if d == digests {
				id |= digestBit
			}
			if of := ownerOf(fsys, d+"/"+name, id); of != (record.Owner{}) {
				votes[of]++
				if votes[of] > votes[found] {
					found = of
				}
			}
		}
	}
	if said.From != 0 && found == said.Owner {
		return said, nil
	}
	return Ownership{Owner: found, From: next}, nil
}

func ownerOf(fsys vfs.FS, path string, id uint64) (none record.Owner) {
	f, err := fsys.Open(path)
	if err != nil {
		return none
	}
	defer f.Close()
	header := make([]byte, record.MaxHeader)
	n, _ := f.ReadAt(header, 0)
	frames, err := record.ReadHeader(header[:n], id)
	if err != nil {
		return none
	}
	return frames.Key().Owner()
}
