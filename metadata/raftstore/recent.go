package raftstore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// The file "recent" (state.FeatureRelease6) has slots, each with the entries of one append (docs/decisions/0009-recent-entries.md):
//
//	a CRC-32C of the rest, slotVersion, the size of the entries in 4 bytes, and the entries as a MessagePack list
//
// No append shares a page with another one, which a power failure could tear. None reaches into the next slot, where a client's
// bytes could pass for entries.
const (
	recentName  = "recent"
	slotVersion = 1
	slotHead    = sumSize + 1 + 4
	slotSize    = 16 << 10
	slotCount   = 64
)

// encodeSlot returns nil for entries that do not fit.
func encodeSlot(entries []*raft.Log) []byte {
	var body []byte
	if codec.NewEncoderBytes(&body, &codec.MsgpackHandle{}).Encode(entries) != nil || slotHead+len(body) > slotSize {
		return nil
	}
	head := binary.BigEndian.AppendUint32([]byte{slotVersion}, uint32(len(body)))
	return slices.Concat(checksum(head, body), head, body)
}

// decodeSlot returns nil for a slot that is empty, torn or damaged.
func decodeSlot(slot []byte) (entries []*raft.Log) {
	if len(slot) < slotHead || slot[sumSize] != slotVersion {
		return nil
	}
	end := slotHead + int64(binary.BigEndian.Uint32(slot[sumSize+1:]))
	if end > int64(len(slot)) || !bytes.Equal(slot[:sumSize], checksum(slot[sumSize:end])) {
		return nil
	}
	if codec.NewDecoderBytes(slot[slotHead:end], &codec.MsgpackHandle{}).Decode(&entries) != nil {
		return nil
	}
	return entries
}

// readRecent returns the entries that follow an index. Error: a *DamageError if some are missing before others.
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

// createRecent writes all slots, so that no later write has to wait for the file system's own journal. Each write to the file is
// durable when it returns.
func createRecent(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|syscall.O_DSYNC, 0o600)
	if err != nil {
		return nil, err
	}
	_, err = f.Write(make([]byte, slotCount*slotSize))
	if err = errors.Join(err, syncDir(filepath.Dir(path))); err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(path))
	}
	return f, nil
}

func removeRecent(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return syncDir(filepath.Dir(path))
}
