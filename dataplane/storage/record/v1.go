package record

import (
	"bytes"
	"encoding/binary"
)

// Version 1 of the file format frames a record with its length and CRC-32C. Its marks are recognised by a magic number. Message bodies can
// imitate both, so this build follows the lengths and never searches a file of version 1 for its next record.

const (
	headerSize1 = 24
	frameSize1  = 8
	markSize1   = frameSize1 + 1 + 8 + 8 + 8 // frame, type, magic, file ID, offset
	markMagic   = "\xd1WqMark\xa7"
)

// AppendFrame appends the version 1 frame of a payload with the length and checksum.
func AppendFrame(b []byte, length, sum uint32) []byte {
	b = binary.LittleEndian.AppendUint32(b, length)
	return binary.LittleEndian.AppendUint32(b, sum)
}

// AppendMark appends the version 1 mark for the offset off of a file.
func AppendMark(b []byte, file uint64, off int64) []byte {
	p := make([]byte, 0, markSize1-frameSize1)
	p = append(append(p, byte(TypeMark)), markMagic...)
	p = binary.LittleEndian.AppendUint64(p, file)
	p = binary.LittleEndian.AppendUint64(p, uint64(off))
	return append(AppendFrame(b, uint32(len(p)), Checksum(p, nil)), p...)
}

// isMark1 reports whether a payload is the version 1 mark for this file and offset.
func isMark1(payload []byte, file uint64, off int64) bool {
	return len(payload) >= markSize1-frameSize1 && string(payload[1:9]) == markMagic &&
		binary.LittleEndian.Uint64(payload[9:]) == file && binary.LittleEndian.Uint64(payload[17:]) == uint64(off)
}

// HasVersion1Mark reports whether content has a version 1 mark of the given file. That shows that records had been written to a file whose header
// cannot be read.
func HasVersion1Mark(content []byte, file uint64) bool { return lastMark1(content, file, 0) >= 0 }

// lastMark1 returns the offset of the last intact mark at or after off, or -1. A message body can imitate a mark, but the only effect is
// that a torn write counts as damage.
func lastMark1(content []byte, file uint64, off int64) int64 {
	for end := int64(len(content)); end > off; {
		i := bytes.LastIndex(content[off:end], []byte(markMagic))
		if i < 0 {
			return -1
		}
		at := off + int64(i) - frameSize1 - 1 // the frame and the type byte precede the magic
		if at >= off && at+markSize1 <= int64(len(content)) && bytes.Equal(content[at:at+markSize1], AppendMark(nil, file, at)) {
			return at
		}
		end = off + int64(i) + int64(len(markMagic)) - 1
	}
	return -1
}
