package raftstore

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"hash/crc64"
	"maps"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"warren/metadata/state"
)

// SalvagedMetadata holds the metadata that can still be read from damaged files (backup.md, Damaged metadata). The backup tool uses them to
// save the messages of a node whose metadata no other node can replace. A node never runs on them.
type SalvagedMetadata struct {
	// Base is the newest snapshot that can be read, or an empty state. Entries are the commands after it, in order.
	Base    *state.State
	Entries []SalvagedEntry
	// Term is the term of the last entry. Lost counts the entries that are neither in Base nor in Entries.
	Term, Lost uint64
}

// SalvagedEntry is a command whose checksum matches.
type SalvagedEntry struct {
	Index uint64
	Data  []byte
	// AfterGap: an earlier entry is lost.
	AfterGap bool
}

// SalvageMetadata salvages the readable metadata in dir. It changes nothing, and does not rely on the structure of the log file. Entries that
// cannot be read count as lost.
func SalvageMetadata(dir string) SalvagedMetadata {
	r := SalvagedMetadata{Base: state.New()}
	at, end := r.readSnapshots(filepath.Join(dir, "snapshots"))
	file, _ := os.ReadFile(filepath.Join(dir, "raft.db")) // after an error, the bytes read so far are used
	recent, _ := os.ReadFile(filepath.Join(dir, recentName))
	entries := findEntries(append(file, recent...))
	for _, index := range slices.Sorted(maps.Keys(entries)) {
		l := entries[index]
		if index <= at || l.Term < r.Term { // a free page may have the entries of a deposed leader
			continue
		}
		r.Lost += index - at - 1
		at, r.Term = index, l.Term
		if l.Type == raft.LogCommand {
			r.Entries = append(r.Entries, SalvagedEntry{index, l.Data, r.Lost > 0})
		}
	}
	// Entries are also lost at the end, if the newest snapshot or the watermark shows that the log once reached a higher index.
	r.Lost += max(end, readWatermark(dir).index, at, 1) - at
	return r
}

// readSnapshots sets Base and Term from the newest snapshot in dir that can be read. It returns the index of that snapshot, and the index of the
// newest snapshot, readable or not.
func (r *SalvagedMetadata) readSnapshots(dir string) (at, end uint64) {
	ids, _, _ := (&snapshots{dir: dir}).names()
	for _, id := range ids {
		var term, index uint64
		_, _ = fmt.Sscanf(id, "%d-%d-", &term, &index) // any other name has the index 0
		end = max(end, index)
		if index <= at {
			continue
		}
		if s := readSnapshot(filepath.Join(dir, id)); s != nil {
			r.Base, r.Term, at = s, term, index
		}
	}
	return at, end
}

// readSnapshot loads the snapshot in dir, and repairs one flipped bit in each of its files in memory. It returns nil if the snapshot is damaged
// beyond that.
func readSnapshot(dir string) *state.State {
	read := func(name string) []byte {
		content, _ := os.ReadFile(filepath.Join(dir, name)) // a read error shows as a wrong checksum
		return content
	}
	description, data := read("meta.json"), read("state.bin")
	if sum, err := strconv.ParseUint(string(bytes.TrimSpace(read(sumName))), 16, 32); err == nil {
		repairBit(description, sum^uint64(crc32.Checksum(description, castagnoli)), crc32.Castagnoli)
	}
	var meta struct{ CRC []byte }
	if json.Unmarshal(description, &meta) != nil || len(meta.CRC) != crc64.Size {
		return nil
	}
	if !repairBit(data, binary.BigEndian.Uint64(meta.CRC)^crc64.Checksum(data, crc64.MakeTable(crc64.ECMA)), crc64.ECMA) {
		return nil
	}
	s, err := state.Load(data)
	if err != nil {
		return nil
	}
	return s
}

// repairBit repairs a single flipped bit in data, and reports whether data are whole afterwards. difference is the stored CRC xor the computed one.
// For a single bit, the difference depends only on that bit's distance from the end, so the bit can be found.
func repairBit(data []byte, difference, polynomial uint64) bool {
	if bits.OnesCount64(difference) <= 1 { // no bit is flipped, or the flipped bit is in the stored CRC
		return true
	}
	// effect is the difference that a flip of the present bit would cause. Each step towards the front advances it by one step of the CRC's
	// shift register.
	effect := uint64(1)
	for bit := 8*len(data) - 1; bit >= 0; bit-- {
		effect = effect>>1 ^ polynomial*(effect&1)
		if effect == difference {
			data[bit/8] ^= 1 << (bit % 8)
			return true
		}
	}
	return false
}

// entryStart is how raft-boltdb's encoding of each entry begins: a map of six, and its first key.
var entryStart = []byte("\x86\xaaAppendedAt")

// findEntries scans the bytes of a log file for entries whose checksums fit, and returns them by index. It also finds the copies in bbolt's free
// pages. Of two entries with one index, the higher term wins.
func findEntries(file []byte) map[uint64]*raft.Log {
	found := map[uint64]*raft.Log{}
	for at := bytes.Index(file, entryStart); at >= 0; at = bytes.Index(file, entryStart) {
		l, size := new(raft.Log), len(entryStart)
		d := codec.NewDecoderBytes(file[at:], &codec.MsgpackHandle{})
		if d.Decode(l) == nil && repairEntry(l) {
			size = d.NumBytesRead() // skips the whole entry, so that a client's bytes inside it are not taken for an entry
			if other := found[l.Index]; other == nil || other.Term < l.Term {
				found[l.Index] = l
			}
		}
		file = file[at+size:]
	}
	return found
}

// repairEntry reports whether an entry fits its checksum, after it has repaired at most one flipped bit in the entry.
func repairEntry(l *raft.Log) bool {
	if len(l.Extensions) < len(sumMark)+sumSize {
		return false
	}
	// Extensions holds the entry's own extensions, then sumMark, and then the checksum. The checksum covers the index, the term, the type,
	// the data and the own extensions.
	sumAt := len(l.Extensions) - sumSize
	own := l.Extensions[:sumAt-len(sumMark)]
	head := append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, l.Index), l.Term), byte(l.Type))
	summed := slices.Concat(head, l.Data, own)
	difference := binary.BigEndian.Uint32(l.Extensions[sumAt:]) ^ binary.BigEndian.Uint32(entrySum(l, own))
	if !repairBit(summed, uint64(difference), crc32.Castagnoli) {
		return false
	}
	l.Index, l.Term = binary.BigEndian.Uint64(summed), binary.BigEndian.Uint64(summed[8:])
	l.Type, l.Data = raft.LogType(summed[len(head)-1]), summed[len(head):][:len(l.Data)]
	return true
}
