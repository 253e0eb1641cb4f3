package raftstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Disk stores a node's Raft log, votes and snapshots. A write is durable when its method returns.
type Disk interface {
	raft.LogStore
	raft.StableStore
	raft.SnapshotStore
	io.Closer
	// Applied records, without a sync, that the entry at index has been applied. A log that ends before this entry at the next start has
	// lost its end.
	Applied(index uint64) error
	// Upgrade tells the disk that no version before 0.6 will read it, so it may use newer formats.
	Upgrade()
}

// files is the Disk of a real node.
type files struct {
	*logFiles
	*snapshots
	applied *watermark
}

// OpenFiles opens the Raft files in dir, which it creates if necessary. It returns a *DamageError for damaged files, and another error if a
// file cannot be opened.
func OpenFiles(dir string, log hclog.Logger) (Disk, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open metadata: %w", err)
	}
	path := filepath.Join(dir, "raft.db")
	if err := checkFile(path); errors.Is(err, errDamaged) {
		return nil, &DamageError{Where: path, What: "a page", Err: err}
	} else if err != nil {
		return nil, fmt.Errorf("open metadata log %s: %w", path, err)
	}
	_, err := os.Stat(path)
	created := errors.Is(err, fs.ErrNotExist)
	bolt, err := openBolt(path)
	if err != nil {
		return nil, fmt.Errorf("open metadata log %s: %w", path, err)
	}
	snaps, err := raft.NewFileSnapshotStoreWithLogger(dir, keptSnapshots, log)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open metadata snapshots in %s: %w", dir, err), bolt.Close())
	}
	entries, err := openLog(bolt, filepath.Join(dir, recentName), created)
	if err != nil {
		return nil, errors.Join(err, bolt.Close())
	}
	f := files{entries, &snapshots{snaps, filepath.Join(dir, "snapshots")}, readWatermark(dir)}
	if err := f.checkEnd(created); err != nil {
		return nil, errors.Join(err, bolt.Close())
	}
	// bbolt and hashicorp/raft sync the content of their files, but not the names of dir, raft.db and snapshots.
	if err := errors.Join(f.removeSurplus(), syncDir(dir), syncDir(filepath.Dir(dir))); err != nil {
		return nil, errors.Join(fmt.Errorf("open metadata in %s: %w", dir, err), bolt.Close())
	}
	return f, nil
}

// replaceFile writes a file so that after a power failure it has either the old or the new content. It is vfs.ReplaceFile, which the
// metadata plane must not import.
func replaceFile(name string, content []byte) error {
	f, err := os.OpenFile(name+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), name); err != nil {
		return err
	}
	return syncDir(filepath.Dir(name))
}

// syncDir makes the creation, renaming and removal of the files in a directory durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// asideSuffix is appended to the name of a damaged directory when it is set aside.
const asideSuffix = ".damaged"

// SetAside renames a directory with damaged files, and returns its new path. It replaces a directory that was set aside earlier.
func SetAside(dir string) (to string, err error) {
	to = dir + asideSuffix
	if err := os.RemoveAll(to); err != nil {
		return "", fmt.Errorf("set the damaged metadata aside: %w", err)
	}
	if err := os.Rename(dir, to); err != nil {
		return "", fmt.Errorf("set the damaged metadata aside: %w", err)
	}
	now := time.Now()
	if err := os.Chtimes(to, now, now); err != nil { // records when it was set aside; see minDiscardInterval
		return "", fmt.Errorf("set the damaged metadata aside: %w", err)
	}
	return to, nil
}
