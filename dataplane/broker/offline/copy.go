package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// errChanged: a running node wrote its metadata while they were copied, so the copy may be torn.
var errChanged = errors.New("the metadata changed while they were read")

// copyAttempts is how often Metadata tries to get a whole copy.
const copyAttempts = 5

// Metadata are those on a node's disk, with all that its log holds; nil if it has none. The node may be running.
func Metadata(cfg Config) (s *state.State, err error) {
	if _, err := os.Stat(filepath.Join(cfg.DataDir, "node")); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for range copyAttempts {
		err = onCopy(cfg.DataDir, func(scratch string) error {
			dir := filepath.Join(scratch, "raft")
			members, err := raftstore.StoredMembers(dir, cfg.Node, cfg.Address)
			if err == nil && len(members) > 0 {
				s, err = raftstore.Recover(dir, cfg.Node, cfg.Address, "copy")
			}
			return err
		})
		if !errors.Is(err, errChanged) {
			break
		}
	}
	return s, err
}

// onCopy calls use with a temporary data directory that has the identity and the metadata of dataDir.
func onCopy(dataDir string, use func(scratch string) error) (err error) {
	scratch, err := os.MkdirTemp("", "warren-metadata-")
	if err != nil {
		return fmt.Errorf("copy the metadata: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	identity, err := os.ReadFile(filepath.Join(dataDir, "node"))
	if err == nil {
		err = os.WriteFile(filepath.Join(scratch, "node"), identity, 0o600)
	}
	if err == nil {
		err = copyRaft(filepath.Join(scratch, "raft"), filepath.Join(dataDir, "raft"))
	}
	if err != nil {
		return fmt.Errorf("copy the metadata: %w", err)
	}
	return use(scratch)
}

func copyRaft(to, from string) error {
	if _, err := os.Stat(from); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	written := func() (nanoseconds int64) {
		if log, err := os.Stat(filepath.Join(from, "raft.db")); err == nil {
			nanoseconds = log.ModTime().UnixNano()
		}
		return nanoseconds
	}
	before := written()
	err := os.CopyFS(to, os.DirFS(from))
	if written() != before {
		return errChanged
	}
	return err
}
