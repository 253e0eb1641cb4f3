package record

import (
	"bytes"
	"encoding/binary"
)

// Hole is a part of a file that had been durable and no longer holds an intact record.
type Hole struct{ From, To int64 }

// Scan calls visit for each intact record of a file's content, with its offset and size. The payload aliases content. Marks, the empty
// records that begin each batch of writes, are not visited. After a damaged record Scan continues with the next intact one, and returns the
// holes.
//
// The file is known to have been durable up to the offset synced, and up to its last mark. A bad record beyond both is not damage but a
// torn write, which a crash left of the last batch. The file then ends there, whatever follows. end is that offset, or the content's
// length. An error from visit ends the scan and is returned.
func (f Frames) Scan(
	content []byte, synced int64, visit func(off int64, size int, payload []byte) error,
) (holes []Hole, end int64, err error) {
	end = int64(len(content))
	proven := int64(-1) // the offset up to which the file was durable; found at the first bad record
	for off := f.HeaderSize(); off < end; {
		if size, ok := f.whole(content, off); ok {
			if p := content[off+int64(f.FrameSize()) : off+int64(size)]; !f.isMark(p, off) {
				if err := visit(off, size, p); err != nil {
					return holes, end, err
				}
			}
			off += int64(size)
			continue
		}
		if proven < 0 {
			proven = max(min(synced, end), f.lastMark(content, off))
		}
		if off >= proven {
			return holes, off, nil
		}
		next := f.next(content, off)
		// No intact record follows, so the hole and the file end where the durable part ends.
		if next == end {
			next, end = proven, proven
		}
		holes = append(holes, Hole{off, next})
		off = next
	}
	return holes, end, nil
}

// ScanAll is Scan for a file that is known to be end bytes long. If content is shorter, the missing part is a hole.
func (f Frames) ScanAll(content []byte, end int64, visit func(off int64, size int, payload []byte) error) ([]Hole, error) {
	content = content[:min(int64(len(content)), end)]
	holes, _, err := f.Scan(content, int64(len(content)), visit)
	if there := int64(len(content)); there < end {
		holes = append(holes, Hole{there, end})
	}
	return holes, err
}

// sector is the smallest number of bytes that a write leaves unwritten if it fails, or if its process is killed.
const sector = 512

// IsTornWrite reports whether the bad record at off can be the result of a write that failed or whose process was killed. That is so if the
// file ends within the record, or if the record's part of some sector still holds the zeroes that were allocated ahead. Otherwise, unless
// the power has failed, the record had been written completely and was damaged later.
func (f Frames) IsTornWrite(content []byte, off int64) bool {
	size, end := int64(len(content)), off+int64(f.FrameSize())
	// The record's length is used if its frame is there and, in version 2, has a valid check value. Otherwise only the frame is examined.
	if b := content[off:]; end <= size && (f.version < Version2 || f.frameCheckValue(b[:8], off) == binary.LittleEndian.Uint32(b[8:])) {
		end += int64(binary.LittleEndian.Uint32(b))
	}
	for at := off; at < end; at += sector - at%sector {
		if end > size || len(bytes.TrimLeft(content[at:min(at+sector-at%sector, size)], "\x00")) == 0 {
			return true
		}
	}
	return false
}

// whole reports whether an intact record begins at off, and returns its size.
func (f Frames) whole(content []byte, off int64) (size int, ok bool) {
	size, ok = f.checkFrame(content[off:], off)
	if !ok {
		return 0, false
	}
	rec := content[off : off+int64(size)]
	if !f.payloadMatchesSum(rec) {
		return 0, false
	}
	if f.version < Version2 && Type(rec[frameSize1]) == TypeMark {
		return size, isMark1(rec[frameSize1:], f.file, off)
	}
	return size, true
}

// next returns the offset of the next intact record after the bad one at off, or the content's length. In version 2 it searches, because a
// message body cannot imitate a record. In version 1 a body can, so only the offset to which the bad record's length points is tried.
func (f Frames) next(content []byte, off int64) int64 {
	end := int64(len(content))
	if f.version < Version2 {
		if size, ok := f.checkFrame(content[off:], off); ok {
			if _, ok := f.whole(content, off+int64(size)); ok {
				return off + int64(size)
			}
		}
		return end
	}
	if size, ok := f.checkFrame(content[off:], off); ok {
		off += int64(size) - 1 // The frame is valid, so the payload can be skipped.
	}
	for off++; off < end; off++ {
		for off+8 <= end && binary.LittleEndian.Uint64(content[off:]) == 0 {
			// Of eight zeroes, each of the first five would begin a length of 0.
			off += 5 // no record has the length 0, and a journal that was not closed ends in a long run of zeroes
		}
		if _, ok := f.whole(content, off); ok {
			return off
		}
	}
	return end
}

// lastMark returns the offset of the last mark after the bad record at off, or -1.
func (f Frames) lastMark(content []byte, off int64) int64 {
	if f.version < Version2 {
		return lastMark1(content, f.file, off)
	}
	last := int64(-1)
	for off = f.next(content, off); off < int64(len(content)); {
		size, ok := f.whole(content, off)
		if !ok {
			off = f.next(content, off)
			continue
		}
		if f.isMark(content[off+frameSize2:off+int64(size)], off) {
			last = off
		}
		off += int64(size)
	}
	return last
}
