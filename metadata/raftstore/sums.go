package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// The log's entries, the term, the vote and the snapshots carry checksums, so that a node notices when its disk returns something other
// than what was written. An earlier version of Warren can read all of this, but writes without checksums, so data without a checksum are
// trusted.
//
//	log entry     Extensions end in sumMark and a CRC-32C of index, term, type, data and the extensions before
//	term, vote    beside each key K, in the same bucket, K+".sum": the value and its CRC-32C, written first; K itself is for earlier versions
//	snapshot      beside meta.json, which has a checksum of the state, "sum": a CRC-32C of meta.json in hexadecimal

// sumMark stands before the checksum of a log entry.
var sumMark = []byte("\x00sum1")

const (
	sumSize = crc32.Size
	sumName = "sum"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum returns the CRC-32C of the parts, one after the other, in four bytes.
func checksum(parts ...[]byte) []byte {
	sum := uint32(0)
	for _, p := range parts {
		sum = crc32.Update(sum, castagnoli, p)
	}
	return binary.BigEndian.AppendUint32(nil, sum)
}

// entrySum returns the checksum of a log entry's index, term, type and data, and of the given extensions.
func entrySum(l *raft.Log, extensions []byte) []byte {
	head := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, l.Index), l.Term)
	return checksum(append(head, byte(l.Type)), l.Data, extensions)
}

// splitSum separates an entry's own extensions from its checksum. sum is nil if the entry has none.
func splitSum(extensions []byte) (own, sum []byte) {
	at := len(extensions) - sumSize - len(sumMark)
	if at < 0 || !bytes.Equal(extensions[at:at+len(sumMark)], sumMark) {
		return extensions, nil
	}
	return extensions[:at:at], extensions[at+len(sumMark):]
}

// checksummedDisk is a Disk with checksums.
type checksummedDisk struct {
	Disk
	dir     string // for error messages
	writes  writes
	appends [2]atomic.Int64 // durations of the last two appends
	// checksummedOnly means that no earlier version will read the disk, so terms and votes are written only as the checksummed copy.
	checksummedOnly bool
	// damaged is called for each damaged entry that is read. It must not block. May be nil.
	damaged func(error)
}

// StoreLog implements raft.LogStore.
func (s *checksummedDisk) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (s *checksummedDisk) StoreLogs(logs []*raft.Log) error {
	out := make([]*raft.Log, len(logs))
	for i, l := range logs {
		with := *l
		own, _ := splitSum(l.Extensions) // a leader of an older version forwards its checksum with the entry
		with.Extensions = bytes.Join([][]byte{own, entrySum(l, own)}, sumMark)
		out[i] = &with
	}
	began := time.Now()
	err := s.writes.run(func() error { return s.Disk.StoreLogs(out) })
	before := s.appends[0].Swap(int64(time.Since(began)))
	s.appends[1].Store(before)
	return err
}

// typicalWriteTime estimates how long a synced write takes. It is the shorter of the last two appends, so that a single stall does not count.
func (s *checksummedDisk) typicalWriteTime() time.Duration {
	return time.Duration(min(s.appends[0].Load(), s.appends[1].Load()))
}

// GetLog implements raft.LogStore. The error is raft.ErrLogNotFound, or a *DamageError.
func (s *checksummedDisk) GetLog(index uint64, l *raft.Log) error {
	err := s.Disk.GetLog(index, l)
	if errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if err == nil {
		own, sum := splitSum(l.Extensions)
		switch {
		case l.Index != index:
			err = fmt.Errorf("found entry %d instead", l.Index)
		case sum == nil && len(own) >= len(sumMark)+sumSize: // no version has written such long extensions without a checksum
			err = errors.New("the mark of its checksum is altered")
		case sum != nil && !bytes.Equal(sum, entrySum(l, own)):
			err = errors.New("its checksum does not match")
		}
		l.Extensions = own
	}
	if err == nil {
		return nil
	}
	damage := &DamageError{Where: s.dir, What: fmt.Sprintf("entry %d", index), Err: err}
	if s.damaged != nil {
		s.damaged(damage)
	}
	return damage
}

// Set implements raft.StableStore. The copy with the checksum goes first, so that one of the two is right after a crash.
func (s *checksummedDisk) Set(key, value []byte) error {
	return s.writes.run(func() error {
		if err := s.Disk.Set(sumKey(key), append(bytes.Clone(value), checksum(value)...)); err != nil || s.checksummedOnly {
			return err
		}
		return s.Disk.Set(key, value)
	})
}

// SetUint64 implements raft.StableStore.
func (s *checksummedDisk) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// Get implements raft.StableStore.
func (s *checksummedDisk) Get(key []byte) ([]byte, error) {
	if kept, err := s.Disk.Get(sumKey(key)); err == nil {
		if value, good := splitCopy(kept); good {
			return value, nil
		}
	}
	return s.Disk.Get(key)
}

// GetUint64 implements raft.StableStore.
func (s *checksummedDisk) GetUint64(key []byte) (uint64, error) {
	b, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, fmt.Errorf("%s has %d bytes", key, len(b))
	}
	return binary.BigEndian.Uint64(b), nil
}

// splitCopy splits stored bytes into a value and its trailing checksum; good reports whether the checksum fits.
func splitCopy(kept []byte) (value []byte, good bool) {
	at := len(kept) - sumSize
	if at < 0 {
		return nil, false
	}
	return kept[:at], bytes.Equal(checksum(kept[:at]), kept[at:])
}

// DeleteRange implements raft.LogStore.
func (s *checksummedDisk) DeleteRange(first, last uint64) error {
	return s.writes.run(func() error { return s.Disk.DeleteRange(first, last) })
}

// sumKey returns the key under which the copy of a value is stored with its checksum.
func sumKey(key []byte) []byte { return append(bytes.Clone(key), ".sum"...) }

// stableKeys are the keys that hashicorp/raft keeps in the stable store, in the order in which it first writes them.
var stableKeys = []string{"CurrentTerm", voteTermKey, voteCandidateKey}

// repairStable compares the term and the vote with their checksummed copies, makes both agree, and returns the keys that it has restored from a
// copy. If older is true, an earlier version may have changed the values without the copies, so the copies are renewed. Otherwise a copy with a
// fitting checksum wins. With checksummedOnly, a damaged copy or a missing earlier key is a *DamageError.
func (s *checksummedDisk) repairStable(older bool) (repaired []string, err error) {
	missing := ""
	for _, name := range stableKeys {
		key := []byte(name)
		value, err := s.Disk.Get(key)
		if err != nil && !isKeyNotFound(err) {
			return repaired, fmt.Errorf("read %s: %w", name, err)
		}
		kept, err := s.Disk.Get(sumKey(key))
		if err != nil && !isKeyNotFound(err) {
			return repaired, fmt.Errorf("read the copy of %s: %w", name, err)
		}
		copied, good := splitCopy(kept)
		switch {
		// The keys are first written in the order of stableKeys, so a key that is absent while a later one exists has been lost.
		case s.checksummedOnly && kept != nil && missing != "":
			return repaired, &DamageError{Where: s.dir, What: missing, Err: errors.New("it is missing")}
		case s.checksummedOnly && kept == nil && value == nil:
			missing = name
			continue
		case s.checksummedOnly && kept != nil && !good:
			return repaired, &DamageError{Where: s.dir, What: name, Err: errors.New("its checksum does not match")}
		// Nothing is written if only the copy counts and is good, if the value and its copy agree, or if there is neither a value nor a
		// copy to trust.
		case s.checksummedOnly && good, good && bytes.Equal(copied, value), value == nil && (older || !good):
			continue
		case good && !older:
			value = copied
			repaired = append(repaired, name)
		}
		if err := s.Set(key, value); err != nil {
			return repaired, fmt.Errorf("write %s: %w", name, err)
		}
	}
	return repaired, nil
}
