package raftstore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// The file "recent" holds the newest log entries, so that an append needs only one write. It consists of slots, each with the entries of
// one append (docs/decisions/0009-recent-entries.md):
//
//	slot:  head, head, body, body
//	head:  a CRC-32C of the rest and of the body, slotVersion, and the size of the body in 4 bytes
//	body:  the entries as a MessagePack list
//
// Head and body are stored twice, because a flipped bit in the last slot would otherwise look like a torn write, and undo a change that was
// acknowledged. No two appends share a page, because a power failure could tear that page. No append extends into the next slot, where a
// client's bytes could be mistaken for entries.
const (
	recentName  = "recent"
	slotVersion = 1
	slotHead    = sumSize + 1 + 4
	slotSize    = 16 << 10
	slotCount   = 64
)

// encodeSlot returns the content of the slot for one append, or nil if the entries do not fit into a slot.
func encodeSlot(entries []*raft.Log) []byte {
	var body []byte
	if codec.NewEncoderBytes(&body, &codec.MsgpackHandle{}).Encode(entries) != nil || 2*(slotHead+len(body)) > slotSize {
		return nil
	}
	head := binary.BigEndian.AppendUint32([]byte{slotVersion}, uint32(len(body)))
	head = slices.Concat(checksum(head, body), head)
	return slices.Concat(head, head, body, body)
}

// decodeSlot returns the entries of a slot from the first copy that is whole. It returns nil for a slot that is empty or torn, or damaged in both
// copies.
func decodeSlot(slot []byte) (entries []*raft.Log) {
	for number := range int64(2) {
		body, whole := slotBody(slot, number)
		if whole && codec.NewDecoderBytes(body, &codec.MsgpackHandle{}).Decode(&entries) == nil {
			return entries
		}
	}
	return nil
}

// slotBody returns copy 0 or 1 of a slot's body, and whether it matches its head.
func slotBody(slot []byte, number int64) (body []byte, whole bool) {
	if len(slot) < 2*slotHead {
		return nil, false
	}
	head := slot[number*slotHead:][:slotHead]
	size := int64(binary.BigEndian.Uint32(head[sumSize+1:]))
	start := 2*slotHead + number*size
	if head[sumSize] != slotVersion || start+size > int64(len(slot)) {
		return nil, false
	}
	body = slot[start : start+size]
	return body, bytes.Equal(head[:sumSize], checksum(head[sumSize:], body))
}

// readRecent returns the entries in the file whose indexes are above after. It returns a *DamageError if they have a gap.
func readRecent(path string, after uint64) (entries []*raft.Log, _ error) {
	content, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the recent metadata: %w", err)
	}
	for slot := range slices.Chunk(content, slotSize) {
		if found := decodeSlot(slot); len(found) > 0 && found[0].Index > after {
			entries = append(entries, found...)
		}
	}
	slices.SortFunc(entries, func(a, b *raft.Log) int { return cmp.Compare(a.Index, b.Index) })
	for i, l := range entries {
		if want := after + 1 + uint64(i); l.Index != want {
			return nil, &DamageError{Where: path, What: fmt.Sprintf("entry %d", want), Err: fmt.Errorf("found entry %d instead", l.Index)}
		}
	}
	return entries, nil
}

// dsyncIsDurable is true where a write to a file that was opened with O_DSYNC also empties the drive's cache. On macOS it does not:
// only F_FULLFSYNC does, which File.Sync uses there.
const dsyncIsDurable = runtime.GOOS == "linux"

// durableFile is a file whose writes are durable when they return.
type durableFile struct {
	file interface {
		io.WriterAt
		io.Closer
		Sync() error
	}
	// writesSync is true if the system makes each write durable by itself.
	writesSync bool
}

// write writes content at an offset, and returns when it is durable.
func (f *durableFile) write(content []byte, offset int64) error {
	if _, err := f.file.WriteAt(content, offset); err != nil || f.writesSync {
		return err
	}
	return f.file.Sync()
}

// createRecent creates the file "recent" and fills all its slots with zeroes, so that no later write has to wait for the file system's own journal.
func createRecent(path string) (*durableFile, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|syscall.O_DSYNC, 0o600)
	if err != nil {
		return nil, err
	}
	recent := &durableFile{file: f, writesSync: dsyncIsDurable}
	if err := errors.Join(recent.write(make([]byte, slotCount*slotSize), 0), syncDir(filepath.Dir(path))); err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(path))
	}
	return recent, nil
}

// removeRecent removes the file "recent" durably. A missing file is no error.
func removeRecent(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return syncDir(filepath.Dir(path))
}
