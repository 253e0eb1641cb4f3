package record

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"warren/dataplane/base/memory/bigcopy"
	"warren/dataplane/storage/backingqueue"
)

// This file defines the framing of the store's files. A file header has the magic (8 bytes), the version (4), the file's number (8), in
// version 2 the key (16), and a checksum (4). A frame has the payload's length (4) and checksum (4), and in version 2 a check value (4).
// Version 2 seeds the check value with the key's bytes 0 to 3, and masks the payload's checksum with the bytes 4 to 7. Integers are little
// endian.

// Versions of the format. This build reads both.
const (
	Version1 = 1
	Version2 = 2
)

const (
	fileMagic   = "WARRENQ\x00"
	headerSize2 = 40
	frameSize2  = 12
	// MaxHeader is the size of the largest header, in bytes. Every file that holds a record is longer.
	MaxHeader = headerSize2
	// MaxOverhead is the most bytes that a record takes besides its payload, including a mark (AppendMark) before it.
	MaxOverhead = markSize1 + frameSize2
)

// ErrFormat means that the file was written by a newer build, in a format that this one does not know.
var ErrFormat = errors.New("unknown format version")

// castagnoli is the table for CRC-32C, for which processors have an instruction.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Key is drawn at random for each file of version 2, and enters the checksums of its records. It never leaves the node's disk, so a
// publisher cannot forge a record inside a message body. The zero Key stands for a file of version 1.
type Key [16]byte

// Owner identifies a store. It is the second half of the keys of all its journal files, so that a file from another node can be recognised.
type Owner [8]byte

// Owner returns the store that the key's file belongs to. It is a random value if an earlier build drew the key.
func (k Key) Owner() Owner { return Owner(k[8:]) }

// Frames writes and checks the header and the record frames of one file. A frame is the length and the checksums that precede a record's
// payload. Frames is a value, and its methods may be called from any goroutine.
type Frames struct {
	version uint32
	file    uint64
	key     Key
}

// NewFrames returns the framing for a new file with the given format version and file number.
func NewFrames(version int, file uint64) Frames {
	f := Frames{version: uint32(version), file: file}
	if version >= Version2 {
		_, _ = rand.Read(f.key[:]) // never fails
	}
	return f
}

// WithOwner returns the framing of a new file with the owner in the second half of its key. Version 1 has no key, and stays as it is.
func (f Frames) WithOwner(by Owner) Frames {
	if f.version >= Version2 && by != (Owner{}) {
		copy(f.key[8:], by[:])
	}
	return f
}

// KeyedFrames returns the framing of a version 2 file whose key is known from elsewhere.
func KeyedFrames(file uint64, key Key) Frames {
	return Frames{version: Version2, file: file, key: key}
}

// FramesOf returns the framing of a file of either version from its key, without reading its header.
func FramesOf(file uint64, key Key) Frames {
	if key == (Key{}) {
		return NewFrames(Version1, file)
	}
	return KeyedFrames(file, key)
}

// ReadAnyHeader is ReadHeader for a file whose number is not known. It needs MaxHeader bytes.
func ReadAnyHeader(header []byte) (Frames, error) {
	return ReadHeader(header, binary.LittleEndian.Uint64(header[12:]))
}

// ReadHeader parses the header at the start of a file's content. It returns backingqueue.ErrDamaged if the header is damaged or has another
// file number, and ErrFormat if a newer build wrote it.
func ReadHeader(content []byte, file uint64) (Frames, error) {
	f := Frames{file: file}
	if len(content) < headerSize1 || string(content[:8]) != fileMagic {
		return f, fmt.Errorf("file header: %w", backingqueue.ErrDamaged)
	}
	size := headerSize1
	f.version = binary.LittleEndian.Uint32(content[8:])
	if f.version != Version1 {
		size = headerSize2
	}
	if len(content) < size || Checksum(content[:size-4], nil) != binary.LittleEndian.Uint32(content[size-4:]) {
		return f, fmt.Errorf("file header: %w", backingqueue.ErrDamaged)
	}
	if f.version > Version2 || f.version == 0 {
		return f, fmt.Errorf("file format %d, this build reads up to %d: %w", f.version, Version2, ErrFormat)
	}
	if n := binary.LittleEndian.Uint64(content[12:]); n != file {
		return f, fmt.Errorf("file header: number %d, expected %d: %w", n, file, backingqueue.ErrDamaged)
	}
	if f.version == Version2 {
		copy(f.key[:], content[20:])
	}
	return f, nil
}

// AppendHeader appends the file's header.
func (f Frames) AppendHeader(b []byte) []byte {
	n := len(b)
	b = append(b, fileMagic...)
	b = binary.LittleEndian.AppendUint32(b, f.version)
	b = binary.LittleEndian.AppendUint64(b, f.file)
	if f.version >= Version2 {
		b = append(b, f.key[:]...)
	}
	return binary.LittleEndian.AppendUint32(b, Checksum(b[n:], nil))
}

// File is the number in the file's header.
func (f Frames) File() uint64 { return f.file }

// Key is the file's key.
func (f Frames) Key() Key { return f.key }

// Version is the file's version.
func (f Frames) Version() int { return int(f.version) }

// HeaderSize is the offset of the first record.
func (f Frames) HeaderSize() int64 {
	if f.version < Version2 {
		return headerSize1
	}
	return headerSize2
}

// FrameSize is how many bytes precede a payload.
func (f Frames) FrameSize() int {
	if f.version < Version2 {
		return frameSize1
	}
	return frameSize2
}

// AppendFrame appends the frame of a payload with that length and Checksum, for a record that stands at off in the file.
func (f Frames) AppendFrame(b []byte, off int64, length int, sum uint32) []byte {
	if f.version < Version2 {
		return AppendFrame(b, uint32(length), sum)
	}
	b = AppendFrame(b, uint32(length), sum^binary.LittleEndian.Uint32(f.key[4:]))
	return binary.LittleEndian.AppendUint32(b, f.frameCheckValue(b[len(b)-8:], off))
}

// Append appends a whole record.
func (f Frames) Append(b []byte, off int64, head, body []byte) []byte {
	b = f.AppendFrame(b, off, len(head)+len(body), Checksum(head, body))
	return bigcopy.Append(bigcopy.Append(b, head), body)
}

// AppendMark appends a mark for the offset off. A mark is an empty record which proves that everything before it was on disk when it was
// written.
func (f Frames) AppendMark(b []byte, off int64) []byte {
	if f.version < Version2 {
		return AppendMark(b, f.file, off)
	}
	return f.Append(b, off, []byte{byte(TypeMark)}, nil)
}

// frameCheckValue computes the last field of a version 2 frame, which proves that the length and the checksum were written for this offset by
// somebody who knows the key. It is a CRC-32C, seeded with the key, of lengthAndSum and of off in little endian. The bytes of off are added
// one by one, because a buffer for them would be allocated on each call.
func (f Frames) frameCheckValue(lengthAndSum []byte, off int64) uint32 {
	crc := ^crc32.Update(binary.LittleEndian.Uint32(f.key[:]), castagnoli, lengthAndSum)
	for range 8 {
		crc = castagnoli[byte(crc)^byte(off)] ^ crc>>8
		off >>= 8
	}
	return ^crc
}

// Checksum is the CRC-32C of a payload made of head and body.
func Checksum(head, body []byte) uint32 {
	return AddToSum(AddToSum(0, head), body)
}

// AddToSum continues a Checksum with more bytes. It works in pieces, because the runtime cannot preempt a goroutine during one long
// checksum.
func AddToSum(sum uint32, b []byte) uint32 {
	for ; len(b) > bigcopy.ChunkSize; b = b[bigcopy.ChunkSize:] {
		sum = crc32.Update(sum, castagnoli, b[:bigcopy.ChunkSize])
	}
	return crc32.Update(sum, castagnoli, b)
}

// Payload checks one whole record, as read from off, and returns its payload. ErrDamaged if it is not what was written there.
func (f Frames) Payload(rec []byte, off int64) ([]byte, error) {
	size, ok := f.checkFrame(rec, off)
	if !ok || size != len(rec) {
		return nil, fmt.Errorf("record length: %w", backingqueue.ErrDamaged)
	}
	if !f.payloadMatchesSum(rec) {
		return nil, fmt.Errorf("record checksum: %w", backingqueue.ErrDamaged)
	}
	return rec[f.FrameSize():], nil
}

// PayloadSum checks the frame of a record of so many bytes, as read from off, and returns the Checksum that the payload must have.
// With AddToSum, it checks a record that is too large to be read at once.
func (f Frames) PayloadSum(frame []byte, off, size int64) (sum uint32, ok bool) {
	if int64(binary.LittleEndian.Uint32(frame)) != size-int64(f.FrameSize()) {
		return 0, false
	}
	sum = binary.LittleEndian.Uint32(frame[4:])
	if f.version < Version2 {
		return sum, true
	}
	return sum ^ binary.LittleEndian.Uint32(f.key[4:]), f.frameCheckValue(frame[:8], off) == binary.LittleEndian.Uint32(frame[8:])
}

// checkFrame returns the size of the record at the start of b, which was read from the offset off. ok is false if the frame is not valid or the
// record does not fit into b. The payload is not checked.
func (f Frames) checkFrame(b []byte, off int64) (size int, ok bool) {
	frame := f.FrameSize()
	if len(b) <= frame {
		return 0, false
	}
	n := int64(binary.LittleEndian.Uint32(b))
	if n == 0 || n > int64(len(b)-frame) {
		return 0, false
	}
	if f.version >= Version2 && f.frameCheckValue(b[:8], off) != binary.LittleEndian.Uint32(b[8:]) {
		return 0, false
	}
	return frame + int(n), true
}

// payloadMatchesSum reports whether the payload of a complete record matches the checksum in its frame.
func (f Frames) payloadMatchesSum(rec []byte) bool {
	sum := binary.LittleEndian.Uint32(rec[4:])
	if f.version >= Version2 {
		sum ^= binary.LittleEndian.Uint32(f.key[4:])
	}
	return Checksum(rec[f.FrameSize():], nil) == sum
}

// isMark says whether a payload at off is a mark.
func (f Frames) isMark(payload []byte, off int64) bool {
	return Type(payload[0]) == TypeMark && (f.version >= Version2 || isMark1(payload, f.file, off))
}
