package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// errDamaged means that a file of the metadata differs from what was written.
var errDamaged = errors.New("the file is damaged")

// smallestFile is the size of a log without entries: four pages.
const smallestFile = 4 * 4096

// checkFile reads the whole log file before it is used, because bbolt panics on damage, even in goroutines of its own. checkFile turns such
// damage into an error. A missing file is no error. The file must not be open.
func checkFile(path string) (err error) {
	file, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case file.Mode().IsRegular() && file.Size() < smallestFile:
		return fmt.Errorf("%w: it is cut short to %d bytes", errDamaged, file.Size())
	}
	// A truncated file is memory-mapped beyond its end, so reading there causes a fault.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errDamaged, p)
		}
	}()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Second, ReadOnly: true})
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return errors.New("another process uses it")
	case errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrChecksum), errors.Is(err, bolterrors.ErrVersionMismatch):
		return fmt.Errorf("%w: %w", errDamaged, err)
	case err != nil && strings.Contains(err.Error(), "file size too small"): // a truncated file with larger pages; the error has no type
		return fmt.Errorf("%w: %w", errDamaged, err)
	case err != nil:
		return err
	}
	defer db.Close()
	if file, err = os.Stat(path); err != nil { // the size cannot change now that the file is locked
		return err
	}
	return db.View(func(tx *bbolt.Tx) error {
		if tx.Size() > file.Size() {
			return fmt.Errorf("%w: it is cut short to %d of %d bytes", errDamaged, file.Size(), tx.Size())
		}
		if err := checkPages(path, tx); err != nil {
			return err
		}
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error { return checkBucket(name, b) })
	})
}

// checkPages checks the structure of the tree of pages in the bbolt file at path, by reading the file itself; see pages.go.
func checkPages(path string, tx *bbolt.Tx) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	size := uint64(tx.DB().Info().PageSize)
	tree := pageTree{file: file, pageSize: size, seen: make([]bool, uint64(tx.Size())/size)}
	return tree.check(uint64(tx.Cursor().Bucket().Root()), nil, nil)
}

// The buckets of raft-boltdb.
const (
	logBucket    = "logs"
	stableBucket = "conf"
)

// checkBucket reads every page of a bucket, and checks its name and the order of its keys. Names of buckets and keys have no checksums, so an
// unknown name counts as damage: the data under an altered name would seem never to have been written.
func checkBucket(name []byte, b *bbolt.Bucket) error {
	stable := string(name) == stableBucket
	if !stable && string(name) != logBucket {
		return fmt.Errorf("%w: it has an unknown bucket %.40q", errDamaged, name)
	}
	var last []byte
	read := 0
	return b.ForEach(func(k, v []byte) error {
		if last != nil && bytes.Compare(last, k) >= 0 {
			return fmt.Errorf("%w: the entries of %q are not in order", errDamaged, name)
		}
		if v == nil || (stable && !knownKey(k)) { // a nil value marks a nested bucket
			return fmt.Errorf("%w: it has an unknown key %.40q", errDamaged, k)
		}
		last = k
		// Reading one byte of each page provokes the fault here, where checkFile recovers from it. The sum has no other use.
		for i := 0; i < len(v); i += os.Getpagesize() {
			read += int(v[i])
		}
		return nil
	})
}

// knownKey reports whether Warren or hashicorp/raft ever writes this key to the stable store.
func knownKey(key []byte) bool {
	return bytes.Equal(key, damagedMarkerKey) || bytes.Equal(key, keyRecent) || slices.ContainsFunc(stableKeys, func(name string) bool {
		return string(key) == name || bytes.Equal(key, sumKey([]byte(name)))
	})
}
