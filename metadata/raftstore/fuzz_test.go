package raftstore

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// FuzzRecent reads a file "recent" of two slots: any bytes, and a body with a correct checksum. The result has no gap, or is damage.
func FuzzRecent(f *testing.F) {
	first := encodeSlot([]*raft.Log{{Index: 1, Term: 1, Data: []byte("first")}})
	second, _ := slotBody(encodeSlot([]*raft.Log{{Index: 2, Term: 1, Data: []byte("second")}, {Index: 3, Term: 2}}), 0)
	f.Add(first, second)
	f.Add(first[:slotHead+3], []byte{0x90})
	path := filepath.Join(f.TempDir(), recentName)
	f.Fuzz(func(t *testing.T, slot, body []byte) {
		head := binary.BigEndian.AppendUint32([]byte{slotVersion}, uint32(len(body)))
		head = slices.Concat(checksum(head, body), head)
		content := make([]byte, 2*slotSize)
		copy(content[:slotSize], slot)
		copy(content[slotSize:], slices.Concat(head, head, body, body))
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		entries, err := readRecent(path, 0)
		if err != nil && !errors.As(err, new(*DamageError)) {
			t.Fatalf("the error is not one of damage: %v", err)
		}
		for i, entry := range entries {
			if entry.Index != uint64(i+1) {
				t.Fatalf("entry %d has the index %d", i+1, entry.Index)
			}
		}
	})
}

// boltFile returns the bytes of a bbolt file with a branch page, leaf pages, an overflow page and a bucket that is stored inline.
func boltFile(f *testing.F, path string) []byte {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{PageSize: 4096, NoSync: true, NoFreelistSync: true})
	if err != nil {
		f.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		logs, logsErr := tx.CreateBucket([]byte(logBucket))
		stable, stableErr := tx.CreateBucket([]byte(stableBucket))
		if err := errors.Join(logsErr, stableErr); err != nil {
			return err
		}
		err := stable.Put(keyRecent, []byte{1})
		for index, size := range []int{1500, 1500, 1500, 1500, 6000, 10} {
			err = errors.Join(err, logs.Put(binary.BigEndian.AppendUint64(nil, uint64(index+1)), make([]byte, size)))
		}
		return err
	})
	content, readErr := os.ReadFile(path)
	if err := errors.Join(err, readErr, db.Close()); err != nil {
		f.Fatal(err)
	}
	return content
}

// FuzzBoltPages overwrites a part of one of bbolt's pages. The check reports damage, or else bbolt can write to the file without a panic.
func FuzzBoltPages(f *testing.F) {
	path := filepath.Join(f.TempDir(), "raft.db")
	whole := boltFile(f, path)
	for page := range uint8(10) {
		f.Add(page, uint16(0), whole[int(page)*4096:][:64])
		f.Add(page, uint16(10), []byte{0xff})
	}
	f.Fuzz(func(t *testing.T, page uint8, offset uint16, patch []byte) {
		altered := slices.Clone(whole)
		copy(altered[(int(page)*4096+int(offset)%4096)%len(whole):], patch)
		if err := os.WriteFile(path, altered, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := checkFile(path); err != nil {
			if !errors.Is(err, errDamaged) {
				t.Fatalf("the error is not one of damage: %v", err)
			}
			return
		}
		db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, NoFreelistSync: true})
		if err != nil {
			t.Fatalf("the file has passed the check, and does not open: %v", err)
		}
		err = db.Update(func(tx *bbolt.Tx) error {
			logs, err := tx.CreateBucketIfNotExists([]byte(logBucket))
			if err != nil {
				return err
			}
			return logs.Put(binary.BigEndian.AppendUint64(nil, 7), []byte("next"))
		})
		if err := errors.Join(err, db.Close()); err != nil {
			t.Fatalf("the file has passed the check, and takes no entry: %v", err)
		}
	})
}
