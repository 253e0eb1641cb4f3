package raftstore

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// logFiles is the Raft log of a real node. A commit of bbolt syncs twice and writes several pages, so the newest entries go to the file
// "recent" with one write, and from there to bbolt in bulk.
type logFiles struct {
	*prefetchingBolt
	path string // of the file "recent"
	// enabled is true once Upgrade has allowed the file "recent".
	enabled atomic.Bool
	// pending holds the entries that are in the file "recent" and not yet in bbolt. Readers need no lock, because they look here first, and
	// flushToBolt clears the list only after bbolt has the entries.
	pending atomic.Pointer[[]*raft.Log]

	writing sync.Mutex
	onDisk  bool         // the file "recent" may exist
	recent  *durableFile // nil unless this process has created the file
	used    int64        // slots with pending entries
}

// keyRecent is a key in bbolt whose value is 1 while the file "recent" may have entries, so that the loss of that file is detected.
var keyRecent = []byte("Recent")

// openLog combines bbolt with the entries in the file "recent" at path. If bolt was only just created, that file belongs to another log and is
// removed; otherwise openLog writes nothing. A file that should be there and is missing or cut short is a *DamageError.
func openLog(bolt *prefetchingBolt, path string, created bool) (*logFiles, error) {
	file, err := os.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l := &logFiles{prefetchingBolt: bolt, path: path, onDisk: err == nil}
	l.pending.Store(new([]*raft.Log))
	if created {
		return l, l.flushAndRemoveRecent()
	}
	if expected, _ := bolt.Get(keyRecent); bytes.Equal(expected, []byte{1}) && (err != nil || file.Size() != slotCount*slotSize) {
		return nil, &DamageError{Where: path, What: "the end of the log", Err: errors.New("the file is missing or cut short")}
	}
	last, err := bolt.LastIndex()
	if err != nil {
		return nil, err
	}
	pending, err := readRecent(path, last)
	l.pending.Store(&pending)
	return l, err
}

// Upgrade implements Disk.
func (l *logFiles) Upgrade() { l.enabled.Store(true) }

// LastIndex implements raft.LogStore.
func (l *logFiles) LastIndex() (uint64, error) {
	if pending := *l.pending.Load(); len(pending) > 0 {
		return pending[len(pending)-1].Index, nil
	}
	return l.prefetchingBolt.LastIndex()
}

// GetLog implements raft.LogStore.
func (l *logFiles) GetLog(index uint64, to *raft.Log) error {
	pending := *l.pending.Load()
	if len(pending) == 0 || index < pending[0].Index || index > pending[len(pending)-1].Index {
		return l.prefetchingBolt.GetLog(index, to)
	}
	*to = *pending[index-pending[0].Index]
	to.Data, to.Extensions = bytes.Clone(to.Data), bytes.Clone(to.Extensions) // bbolt decodes the next entry into the same memory
	return nil
}

// StoreLog implements raft.LogStore.
func (l *logFiles) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. The first entry always goes to bbolt, so that FirstIndex is bbolt's.
func (l *logFiles) StoreLogs(entries []*raft.Log) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	last, err := l.LastIndex()
	if err != nil {
		return err
	}
	if !l.enabled.Load() || last == 0 || !continuesLog(entries, last) {
		return l.flushAndRemoveRecent(entries...)
	}
	slot := encodeSlot(entries)
	switch {
	case l.recent == nil:
		return l.begin(entries)
	case slot == nil || l.used == slotCount:
		return l.flushToBolt(entries)
	}
	if err := l.recent.write(slot, l.used*slotSize); err != nil {
		return l.flushAndRemoveRecent(entries...) // the slot may have been written despite the error
	}
	l.used++
	l.pending.Store(new(append(*l.pending.Load(), entries...)))
	return nil
}

// continuesLog says whether entries continue a log without a gap.
func continuesLog(entries []*raft.Log, last uint64) bool {
	return len(entries) > 0 && entries[0].Index == last+1 && entries[len(entries)-1].Index == last+uint64(len(entries))
}

// begin stores entries in bbolt, and creates the file "recent" for the following ones.
func (l *logFiles) begin(entries []*raft.Log) error {
	if err := l.flushAndRemoveRecent(entries...); err != nil {
		return err
	}
	l.recent, _ = createRecent(l.path) // if the disk has no room for the file, all entries go to bbolt
	l.onDisk = l.recent != nil
	if l.onDisk && l.Set(keyRecent, []byte{1}) != nil {
		l.closeRecent()
	}
	return nil
}

// flushToBolt commits the pending entries, followed by more, to bbolt. All slots of "recent" are free afterwards, because a reader skips the entries that
// bbolt has.
func (l *logFiles) flushToBolt(more []*raft.Log) error {
	if all := slices.Concat(*l.pending.Load(), more); len(all) > 0 {
		if err := l.prefetchingBolt.StoreLogs(all); err != nil {
			return err
		}
	}
	l.pending.Store(new([]*raft.Log))
	l.used = 0
	return nil
}

// flushAndRemoveRecent commits the pending entries, followed by more, to bbolt, and then removes the file "recent".
func (l *logFiles) flushAndRemoveRecent(more ...*raft.Log) error {
	if err := l.flushToBolt(more); err != nil || !l.onDisk {
		return err
	}
	l.closeRecent()
	if err := l.Set(keyRecent, []byte{0}); err != nil {
		return err
	}
	err := removeRecent(l.path)
	l.onDisk = err != nil
	return err
}

func (l *logFiles) closeRecent() {
	if l.recent != nil {
		_ = l.recent.file.Close() // each of its writes was durable
		l.recent = nil
	}
}

// DeleteRange implements raft.LogStore. Before it cuts off the end of the log in bbolt, it removes the file "recent", whose slots would
// otherwise bring those entries back.
func (l *logFiles) DeleteRange(from, to uint64) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	last, err := l.prefetchingBolt.LastIndex()
	if err == nil && to >= last {
		err = l.flushAndRemoveRecent()
	}
	if err != nil {
		return err
	}
	return l.prefetchingBolt.DeleteRange(from, to)
}

// Close implements io.Closer. After an orderly stop, bbolt has the whole log.
func (l *logFiles) Close() error {
	l.writing.Lock()
	defer l.writing.Unlock()
	_ = l.flushAndRemoveRecent() // if the disk refuses, the next start reads the file as it does after a crash
	l.closeRecent()
	return l.prefetchingBolt.Close()
}
