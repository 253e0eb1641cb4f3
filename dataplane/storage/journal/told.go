package journal

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/record"
)

// This file reads the journal's digests when the journal is loaded, and uses them to account for damaged records. It also finds out which
// store the files belong to. Each file has a random key. A digest has the key of its journal file.

// told is one copy of a digest, as Load has read it. From the digests, Load can say exactly what a damaged or missing journal file held.
type told struct {
	frames          record.Frames
	content         []byte
	end             int64 // the journal file had been durable up to this offset
	damagedInside   bool  // the digest is damaged before its last record, so only end can be used
	cut             bool  // the digest has a damaged part, perhaps only at its end
	mayBeIncomplete bool  // The journal file may have been longer than end, because the digest is damaged or was never closed.
}

// digests are the copies of one journal file's digest. A copy that cannot be read counts in found only, and still proves that the journal
// file existed.
type digests struct {
	found int
	told  []*told
}

// readDigests reads all digests, by the ID of their journal file, and removes those that a crash left half replaced.
func (j *Journal) readDigests() (map[uint32]*digests, error) {
	all := map[uint32]*digests{}
	if j.o.Digests == "" {
		return all, nil
	}
	names, err := listOwnFiles(j.o.FS, j.o.Digests)
	if err != nil {
		return nil, fmt.Errorf("list the journal's digests: %w", err)
	}
	for _, name := range names {
		path := j.o.Digests + "/" + name
		if strings.HasSuffix(name, vfs.NextSuffix) { // left by a failed rewriteDigest
			if err := j.o.FS.Remove(path); err != nil {
				return nil, fmt.Errorf("remove an unfinished digest: %w", err)
			}
			continue
		}
		base, suffix, _ := strings.Cut(name, ".")
		id, err := strconv.ParseUint(base, 10, 32)
		if err != nil || !slices.Contains(digestSuffixes[:], "."+suffix) {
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
			unclosed := t.mayBeIncomplete && all[id+1] == nil // A digest is complete, even if unclosed, once the next file's digest exists.
			t.mayBeIncomplete = t.cut || unclosed
		}
	}
	return all, nil
}

// readDigest reads one copy of the digest of the file id. It returns nil if the copy has no valid header, which a crash or damage can
// cause.
func (j *Journal) readDigest(path string, id uint64) (*told, error) {
	content, err := vfs.ReadSkippingBadSectors(j.o.FS, path, nil)
	if err != nil {
		return nil, err
	}
	t := &told{content: content}
	// digestBit distinguishes a digest's header from its file's.
	if t.frames, err = record.ReadHeader(content, id|digestBit); errors.Is(err, record.ErrFormat) {
		return nil, err
	} else if err != nil {
		return nil, nil
	}
	// whole is the end of the digest's last intact record. A digest is closed if that record repeats the end offset of the record before.
	whole, closed := t.frames.HeaderSize(), false
	holes, _, err := t.frames.Scan(content, int64(len(content)), func(off int64, size int, payload []byte) error {
		end, err := record.DecodeDigest(payload, nil)
		whole, closed, t.end = off+int64(size), end == t.end, end
		return err
	})
	t.mayBeIncomplete, t.cut = !closed, len(holes) > 0
	t.damagedInside = len(holes) > 0 && holes[0].From < whole
	return t, err
}

// eachItem calls f for each item of the digest, in order. The records that an item describes lie below the offset that f gets as before.
func (t *told) eachItem(f func(before int64, op record.Op) error) error {
	_, _, err := t.frames.Scan(t.content, int64(len(t.content)), func(_ int64, _ int, payload []byte) error {
		before, err := record.DecodeDigest(payload, nil)
		if err != nil {
			return err
		}
		var failed error
		_, err = record.DecodeDigest(payload, func(op record.Op) {
			if failed == nil {
				failed = f(before, op)
			}
		})
		return errors.Join(failed, err)
	})
	return err
}

// voteOnKey decides which key the journal file id was written with, and returns the best copy of the digest with that key. own is the key in the
// file's header, or nil. The header and each copy have one vote, and keys of another store have none. key is nil if there is no vote. d may
// be nil.
func (d *digests) voteOnKey(by Ownership, id uint32, own *record.Key) (key *record.Key, best *told) {
	votes := map[record.Key]int{}
	vote := func(k record.Key) {
		if k != (record.Key{}) && by.From != 0 && id >= by.From && k.Owner() != by.Owner {
			return // the key belongs to another store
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
		if key != nil && t.frames.Key() == *key && t.betterThan(best) {
			best = t
		}
	}
	return key, best
}

// betterThan reports whether this copy of a digest says more than the other, which may be nil. A copy without damage before its last record
// wins, and otherwise the one that reaches further.
func (t *told) betterThan(other *told) bool {
	if other == nil {
		return true
	}
	if t.damagedInside != other.damagedInside {
		return other.damagedInside
	}
	return t.end > other.end
}

// complete reports whether both copies exist and describe the whole file.
func (d *digests) complete(file *File) bool {
	return d != nil && len(d.told) == len(digestSuffixes) && !slices.ContainsFunc(d.told, func(t *told) bool {
		return t.damagedInside || t.end < file.size.Load() || t.frames.Key() != file.frames.Key()
	})
}

// recordSpan is the offset and size of an intact record in a file.
type recordSpan struct {
	off  int64
	size int
}

func (p recordSpan) payload(frames record.Frames, content []byte) []byte {
	return content[p.off+int64(frames.FrameSize()) : p.off+int64(p.size)]
}

// digestMerger merges the intact records of a journal file with what the file's digest says of the lost ones, and passes both to a Visitor in
// the order in which they were written.
type digestMerger struct {
	to      Visitor
	file    uint32
	frames  record.Frames
	content []byte
	whole   []recordSpan // the intact records that were not visited yet
	unknown []int64      // offsets of the damaged parts that no digest describes, ascending
}

// payload returns the payload of the next intact record.
func (w *digestMerger) payload() []byte { return w.whole[0].payload(w.frames, w.content) }

// visit passes the next intact record to the visitor.
func (w *digestMerger) visit() error {
	p := w.whole[0]
	w.reportUnknownUpTo(p.off)
	payload := w.payload()
	w.whole = w.whole[1:]
	return w.to.Record(Pos{File: w.file, Off: uint32(p.off), Size: uint32(p.size)}, payload)
}

// reportUnknownUpTo calls Visitor.Unknown for each damaged part that no digest describes and that begins at or before off.
func (w *digestMerger) reportUnknownUpTo(off int64) {
	for len(w.unknown) > 0 && w.unknown[0] <= off {
		w.to.Unknown(w.file)
		w.unknown = w.unknown[1:]
	}
}

// all passes everything that the file held to the visitor. t is the digest to compare with, or nil if the file is intact or has no usable
// digest.
func (w *digestMerger) all(t *told) error {
	if t != nil {
		if err := t.eachItem(w.op); err != nil {
			return err
		}
	}
	for len(w.whole) > 0 {
		if err := w.visit(); err != nil {
			return err
		}
	}
	w.reportUnknownUpTo(1 << 62)
	return nil
}

// op handles one item of the digest, whose records lie below the offset before. Records that are intact in the file are visited from there.
// A lost record without a message is visited from the digest's copy, and each run of lost messages is reported to Visitor.Lost.
func (w *digestMerger) op(before int64, op record.Op) error {
	if op.Payload != nil {
		if len(w.whole) > 0 && w.whole[0].off < before && bytes.Equal(w.payload(), op.Payload) {
			return w.visit()
		}
		return w.to.Record(Pos{File: w.file}, op.Payload)
	}
	// The item is a run of messages. If the next intact record is the run's message n, the n messages before it are lost. Otherwise the
	// rest of the run is lost.
	for op.Count > 0 {
		lost := op
		if len(w.whole) > 0 && w.whole[0].off < before {
			rec, err := record.DecodeForIndex(w.payload())
			if err != nil {
				return err
			}
			entry := rec.Type == record.TypeAppend || rec.Type == record.TypeInsert
			// n is the record's index in the run. The record belongs to the run if it is a message of that queue, with the position that n
			// implies.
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

// Ownership says which store the files of a journal belong to. The keys of the files numbered From and above contain Owner. If From is 0,
// the owner is unknown.
type Ownership struct {
	Owner record.Owner
	From  uint32
}

// FindOwner lets Load reject a file that was copied here from another node. It finds out which store the journal in dir belongs to, by a
// vote among the keys of its files and digests. said is the ownership that is recorded elsewhere, which may be damaged or another store's.
// It has one vote and wins a tie. If the vote does not confirm said, the result's From lies above all existing files.
func FindOwner(fsys vfs.FS, dir, digests string, said Ownership) (Ownership, error) {
	votes, next := map[record.Owner]int{}, uint32(1)
	if said.From != 0 {
		votes[said.Owner]++
	}
	found := said.Owner
	for _, d := range []string{dir, digests} {
		names, err := listOwnFiles(fsys, d)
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
				continue // the file may predate the owner's ID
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

// ownerOf returns the owner in the key of a file whose header has the number id. It returns the zero Owner if the header cannot be read.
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
