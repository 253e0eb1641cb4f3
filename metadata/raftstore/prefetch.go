package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// bbolt reads its file through a memory mapping. If the kernel has evicted a page and the disk stalls, the reading goroutine waits in a
// page fault. Go cannot interrupt a goroutine there, so the next garbage collection stops the whole node until the disk answers, including
// its heartbeats. A goroutine that waits in a system call holds up nobody else.
//
// So before each call to bbolt, the pages that the call will touch are read with system calls, which brings them into the page cache.
// Locking the mapping into memory is no alternative, because containers and services usually may lock only a few MiB.

// prefetchLasts is how long the kernel is trusted to keep a page that was just read.
const prefetchLasts = 100 * time.Millisecond

// prefetchingBolt is a BoltStore whose calls do not wait for the disk in page faults.
type prefetchingBolt struct {
	bolt *raftboltdb.BoltStore
	file *os.File // bbolt's file
	// lastRead is the leaf page that GetLog has prefetched last. It saves the system calls for a run of neighbouring entries.
	lastRead atomic.Pointer[prefetchedLeaf]
}

// prefetchedLeaf says which keys a prefetched leaf page covers: those from low on that are below high. A nil high is no limit.
type prefetchedLeaf struct {
	low, high []byte
	at        time.Time
}

func (l *prefetchedLeaf) covers(key []byte) bool {
	within := l != nil && bytes.Compare(l.low, key) <= 0 && (l.high == nil || bytes.Compare(key, l.high) < 0)
	return within && time.Since(l.at) < prefetchLasts
}

// openBolt opens the bbolt file at path, and creates the file if it is missing.
func openBolt(path string) (*prefetchingBolt, error) {
	options := &bbolt.Options{Timeout: time.Second, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType}
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
	if err != nil {
		return nil, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, errors.Join(err, bolt.Close())
	}
	return &prefetchingBolt{bolt: bolt, file: file}, nil
}

// logKey returns the key under which raft-boltdb stores an entry.
func logKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

// FirstIndex implements raft.LogStore.
func (b *prefetchingBolt) FirstIndex() (uint64, error) {
	b.prefetch(logBucket, keyRange{from: logKey(0), to: logKey(0)})
	return b.bolt.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (b *prefetchingBolt) LastIndex() (uint64, error) {
	b.prefetch(logBucket, keyRange{from: logKey(math.MaxUint64), to: logKey(math.MaxUint64)})
	return b.bolt.LastIndex()
}

// GetLog implements raft.LogStore.
func (b *prefetchingBolt) GetLog(index uint64, to *raft.Log) error {
	if key := logKey(index); !b.lastRead.Load().covers(key) {
		b.lastRead.Store(b.prefetch(logBucket, keyRange{from: key, to: key}))
	}
	return b.bolt.GetLog(index, to)
}

// StoreLogs implements raft.LogStore. The entries are in order.
func (b *prefetchingBolt) StoreLogs(entries []*raft.Log) error {
	if len(entries) > 0 {
		b.prefetch(logBucket, keyRange{from: logKey(entries[0].Index), to: logKey(entries[len(entries)-1].Index)})
	}
	return b.bolt.StoreLogs(entries)
}

// DeleteRange implements raft.LogStore.
func (b *prefetchingBolt) DeleteRange(from, to uint64) error {
	b.prefetch(logBucket, keyRange{from: logKey(from), to: logKey(to), neighbours: 1})
	return b.bolt.DeleteRange(from, to)
}

// Get implements raft.StableStore.
func (b *prefetchingBolt) Get(key []byte) ([]byte, error) {
	b.prefetch(stableBucket, keyRange{from: key, to: key})
	return b.bolt.Get(key)
}

// GetUint64 implements raft.StableStore.
func (b *prefetchingBolt) GetUint64(key []byte) (uint64, error) {
	b.prefetch(stableBucket, keyRange{from: key, to: key})
	return b.bolt.GetUint64(key)
}

// Set implements raft.StableStore.
func (b *prefetchingBolt) Set(key, value []byte) error {
	b.prefetch(stableBucket, keyRange{from: key, to: key})
	return b.bolt.Set(key, value)
}

// SetUint64 implements raft.StableStore.
func (b *prefetchingBolt) SetUint64(key []byte, value uint64) error {
	b.prefetch(stableBucket, keyRange{from: key, to: key})
	return b.bolt.SetUint64(key, value)
}

// Close implements io.Closer.
func (b *prefetchingBolt) Close() error {
	_ = b.file.Close() // it was only read
	return b.bolt.Close()
}

// keyRange is the keys that a call to bbolt touches, including from and to.
type keyRange struct {
	from, to []byte
	// neighbours is how many further pages are needed on each side. A deletion merges a page that has become small with a neighbour.
	neighbours int
}

// prefetch reads the pages that lead to a range of keys in a bucket, and returns the last leaf that it has read, or nil.
//
// It takes no part in bbolt's transactions, so a writer may reuse a page meanwhile. Then prefetch begins again from the new root. It
// reports no error: bbolt meets real damage itself.
func (b *prefetchingBolt) prefetch(bucket string, keys keyRange) *prefetchedLeaf {
	const attempts = 3
	for range attempts {
		walk := pageWalk{file: b.file, keys: keys, leaf: prefetchedLeaf{at: time.Now()}}
		if walk.bucket(bucket) == nil {
			return &walk.leaf
		}
	}
	return nil
}

// pageWalk is one attempt to read the pages for a range of keys.
type pageWalk struct {
	file     io.ReaderAt
	pageSize uint64
	keys     keyRange
	leaf     prefetchedLeaf
}

// deepestTree bounds the walk in a file whose pages form a cycle. Real trees have about four levels.
const deepestTree = 12

// bucket reads both meta pages, the page that lists the buckets, and the pages of one bucket.
func (w *pageWalk) bucket(name string) error {
	first, err := readMeta(w.file, 0)
	if err != nil {
		return err
	}
	w.pageSize = first.pageSize
	newest, err := readMeta(w.file, w.pageSize)
	if err != nil {
		return err
	}
	if first.transaction > newest.transaction {
		newest = first
	}
	page, err := w.read(newest.root)
	if err != nil {
		return err
	}
	buckets, ok := readElements(page)
	if !ok {
		return errDamaged
	}
	for _, e := range buckets {
		if string(e.key) == name && e.child != 0 { // a small bucket has no pages of its own
			return w.descend(e.child, nil, nil, deepestTree)
		}
	}
	return nil
}

// descend reads a page whose keys lie between low and high, and the pages below it that the walk needs.
func (w *pageWalk) descend(id uint64, low, high []byte, levelsLeft int) error {
	page, err := w.read(id)
	if err != nil {
		return err
	}
	if pageKind(page) == leafPage {
		w.leaf.low, w.leaf.high = low, high
		return nil
	}
	children, ok := readElements(page)
	if !ok || levelsLeft == 0 {
		return errDamaged
	}
	first := max(childFor(children, w.keys.from)-w.keys.neighbours, 0)
	last := min(childFor(children, w.keys.to)+w.keys.neighbours, len(children)-1)
	for i := first; i <= last; i++ {
		childHigh := high
		if i+1 < len(children) {
			childHigh = children[i+1].key
		}
		if err := w.descend(children[i].child, children[i].key, childHigh, levelsLeft-1); err != nil {
			return err
		}
	}
	return nil
}

// childFor returns the index of the element of a branch page below which bbolt looks for a key.
func childFor(children []element, key []byte) int {
	i := len(children) - 1
	for i > 0 && bytes.Compare(children[i].key, key) > 0 {
		i--
	}
	return i
}

// read returns a page, and also reads its overflow pages, which hold large entries. Only large values overflow, so the walk needs
// nothing of their content.
func (w *pageWalk) read(id uint64) ([]byte, error) {
	page := make([]byte, w.pageSize)
	if _, err := w.file.ReadAt(page, int64(id*w.pageSize)); err != nil {
		return nil, err
	}
	if binary.NativeEndian.Uint64(page) != id {
		return nil, errDamaged
	}
	overflow := io.NewSectionReader(w.file, int64((id+1)*w.pageSize), int64(overflowPages(page)*w.pageSize))
	_, err := io.Copy(io.Discard, overflow)
	return page, err
}
