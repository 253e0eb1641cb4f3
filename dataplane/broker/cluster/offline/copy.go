package offline

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"warren/dataplane/broker/host/datadir"
	"warren/metadata/raftstore"
	"warren/metadata/state"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/host/diskwatch"
)

// ErrChanged means that a running node wrote its metadata while they were being copied, so the copy may be inconsistent.
var ErrChanged = errors.New("the metadata changed while they were read")

// copyAttempts is how often Metadata tries to get a consistent copy.
const copyAttempts = 5

// Metadata reads the metadata on a node's disk, with its whole log applied. It returns nil if the node has none. It works on a temporary
// copy, so the node may be running.
func Metadata(cfg Config) (s *state.State, err error) {
	id, err := datadir.ReadIdentity(cfg.DataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if _, err := os.Lstat(filepath.Join(cfg.DataDir, "raft")); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for range copyAttempts {
		err = withTemporaryCopy(cfg.DataDir, func(scratch string) error {
			dir := filepath.Join(scratch, "raft")
			if err := raftstore.Verify(dir, id.Cluster, id.Identified); err != nil {
				return err
			}
			members, err := raftstore.StoredMembers(dir, cfg.Node, cfg.Address)
			if err == nil && len(members) > 0 {
				s, err = raftstore.Recover(dir, cfg.Node, cfg.Address, "copy")
			}
			return err
		})
		if err == nil {
			break
		}
	}
	if damage := (*raftstore.DamageError)(nil); errors.As(err, &damage) { // The error names the temporary copy, so replace its path.
		return nil, &raftstore.DamageError{Where: filepath.Join(cfg.DataDir, "raft"), What: damage.What, Err: damage.Err}
	}
	return s, err
}

// withTemporaryCopy calls use with a temporary data directory that has the identity and the metadata of dataDir.
func withTemporaryCopy(dataDir string, use func(scratch string) error) (err error) {
	scratch, err := os.MkdirTemp("", "warren-metadata-")
	if err != nil {
		return fmt.Errorf("copy the metadata: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	identity, err := os.ReadFile(filepath.Join(dataDir, "node"))
	if err == nil {
		err = os.WriteFile(filepath.Join(scratch, "node"), identity, 0o600)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err == nil {
		err = copyRaft(filepath.Join(scratch, "raft"), filepath.Join(dataDir, "raft"))
	}
	if err != nil {
		return fmt.Errorf("copy the metadata: %w", err)
	}
	return use(scratch)
}

// copyRaft copies the directory of the metadata, if it exists. It returns ErrChanged if the Raft log was written meanwhile.
func copyRaft(to, from string) error {
	if _, err := os.Stat(from); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	written := func() (nanoseconds int64) {
		for _, name := range []string{"raft.db", "recent"} {
			if log, err := os.Stat(filepath.Join(from, name)); err == nil {
				nanoseconds = max(nanoseconds, log.ModTime().UnixNano())
			}
		}
		return nanoseconds
	}
	before := written()
	err := CopyTree(to, from)
	if written() != before {
		return ErrChanged
	}
	return err
}

// CopyTree copies a file or a directory. It follows symbolic links instead of copying them, because work on the copy must never reach the
// node's files.
func CopyTree(to, from string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	about, err := source.Stat()
	if err != nil {
		return err
	}
	if !about.IsDir() {
		target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		_, err = io.Copy(target, source)
		return errors.Join(err, target.Close())
	}
	names, err := source.Readdirnames(0)
	err = errors.Join(err, os.MkdirAll(to, 0o700))
	for _, name := range names {
		// Skip other programs' entries, which often only root may read, and the test file of a running node, which may vanish.
		if err == nil && !vfs.IsForeign(name) && name != diskwatch.ProbeFile {
			err = CopyTree(filepath.Join(to, name), filepath.Join(from, name))
		}
	}
	return err
}
