package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"warren/metadata/state"
)

// No checksum shows that a log has lost its end: after damage to a header, bbolt silently opens the previous transaction. So a file beside
// the log, the watermark, names the newest entry that has changed the state. That entry is committed and on disk, so the log or a snapshot
// must reach it. Without that check, the node could vote for a leader that lacks a committed entry. The file is not synced, because an old
// or unreadable watermark only proves less.
//
// The file is written only once the metadata have reached the floor (atFloor), which means that the previous release's feature flags are
// enabled. Until then a release that does not maintain the file may still use the directory. Its content:
//
//	watermarkVersion, the index in 8 bytes, a CRC-32C of both

const (
	watermarkName    = "applied"
	watermarkVersion = 1
	watermarkSize    = 1 + 8 + sumSize
)

// watermark is the file with the newest applied index. One goroutine uses it at a time.
type watermark struct {
	path  string
	file  *os.File // nil until the first write
	index uint64
}

// readWatermark reads the watermark in dir. A missing or unreadable file gives the index 0, which proves nothing.
func readWatermark(dir string) *watermark {
	w := &watermark{path: filepath.Join(dir, watermarkName)}
	f, err := os.Open(w.path)
	if err != nil {
		return w
	}
	defer f.Close()
	content := make([]byte, watermarkSize)
	if _, err := io.ReadFull(f, content); err != nil {
		return w
	}
	if value, good := splitCopy(content); good && value[0] == watermarkVersion {
		w.index = binary.BigEndian.Uint64(value[1:])
	}
	return w
}

// Applied implements Disk. It raises the watermark to index.
func (f files) Applied(index uint64) (err error) {
	w := f.applied
	if index <= w.index { // the log is being replayed
		return nil
	}
	if w.file == nil {
		if w.file, err = os.OpenFile(w.path, os.O_WRONLY|os.O_CREATE, 0o600); err != nil {
			return err
		}
	}
	w.index = index
	value := binary.BigEndian.AppendUint64([]byte{watermarkVersion}, index)
	_, err = w.file.WriteAt(append(value, checksum(value)...), 0)
	return err
}

// Close implements io.Closer.
func (f files) Close() (err error) {
	if w := f.applied; w.file != nil {
		err, w.file = w.file.Close(), nil
	}
	return errors.Join(err, f.logFiles.Close())
}

// checkEnd returns a *DamageError if neither the log nor a snapshot reaches the watermark. created is true if there was no log file; a node without
// any data then drops the watermark, and begins empty.
func (f files) checkEnd(created bool) error {
	w := f.applied
	last, err := f.LastIndex()
	if err != nil || last >= w.index {
		return err
	}
	snapshots, err := f.List()
	if len(snapshots) > 0 {
		last = max(last, snapshots[0].Index)
	}
	switch {
	case err != nil || last >= w.index:
		return err
	case created && last == 0: // the node begins empty, and the watermark is that of another log
		w.index = 0
		return os.Remove(w.path)
	}
	return &DamageError{Where: filepath.Dir(w.path), What: "the end of the log",
		Err: fmt.Errorf("the entries %d to %d were applied, and are missing", last+1, w.index)}
}

// raiseWatermark returns a Subscriber that writes the index of each change to the watermark, before the proposer gets its answer.
func (s *Store) raiseWatermark() Subscriber {
	var failed bool
	return func(index uint64, _ time.Time, _ []state.Change) {
		if !s.atFloor() {
			return
		}
		err := s.disk.writes.run(func() error { return s.disk.Applied(index) })
		if err != nil && !failed {
			s.log.Warn("could not record how far the metadata reach", "error", err)
		}
		failed = err != nil
	}
}
