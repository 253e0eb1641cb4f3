package startup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker"
	"warren/dataplane/broker/cluster/offline"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/datadir"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// This file is the part of check-config that detects a data directory on which no node can start.

// checkLayout returns an error for the first entry of a data directory that has the wrong type or is a broken link. Missing entries are
// fine, because a start creates them.
func checkLayout(dataDir string) error {
	var directories []string
	for dir := filepath.Clean(dataDir); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		directories = slices.Insert(directories, 0, dir)
	}
	for _, name := range []string{
		"raft", "raft/snapshots", "queues", "queues/journal", "queues/digests", "queues/queues", "queues/aside",
	} {
		directories = append(directories, filepath.Join(dataDir, name))
	}
	for _, path := range directories {
		if err := checkEntry(path, true); err != nil { // must be a directory
			return err
		}
	}
	for _, name := range []string{"lock", "node", "members", "raft/raft.db", "raft/recent", "queues/LOCK", "queues/FORMAT"} {
		if err := checkEntry(filepath.Join(dataDir, name), false); err != nil {
			return err
		}
	}
	return nil
}

// checkEntry checks that path, if it exists, is a directory or, if directory is false, a regular file.
func checkEntry(path string, directory bool) error {
	entry, err := os.Stat(path)
	if target, linkErr := os.Readlink(path); err != nil && linkErr == nil {
		return fmt.Errorf("%s is a link to %s, which cannot be used (%w): mount that volume, or fix the link", path,
			target, err)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case directory && !entry.IsDir():
		return fmt.Errorf("%s is not a directory: put the node's directory back in its place", path)
	case !directory && !entry.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file: put the node's file back in its place", path)
	}
	return nil
}

// checkMetadata returns an error if the stored metadata are damaged, unreadable, or missing although the node belongs to a cluster. stored
// and unread are the result and the error of offline.Metadata.
func checkMetadata(settings broker.Config, cfg offline.Config, stored *state.State, unread error) error {
	id, _ := datadir.ReadIdentity(settings.DataDir)                // Check has already reported any error
	members, _ := datadir.ReadMembers(cfg.Files, settings.DataDir) // a start, too, continues without the list
	others := slices.ContainsFunc(members, func(m datadir.Member) bool { return m.Node != settings.Node })
	peers := slices.ContainsFunc(settings.Peers, func(p config.Peer) bool { return p.Node != settings.Node })
	const alone = "No other node has them: restore the data directory from a backup, or move it away to start empty. " +
		"'warren backup create DIR --from-data DATA_DIRECTORY' saves its messages and definitions for the empty node"
	var damage *raftstore.DamageError
	damaged := errors.As(unread, &damage)
	switch {
	case damaged && id.IsUnused(): // the node was never in a cluster, so its metadata hold nothing
	case damaged && others && id.Cluster != "":
		return fmt.Errorf("%w. So nothing could be checked against them. Start the node while the other members run: "+
			"it quarantines the metadata and gets them from those", unread)
	case damaged:
		return fmt.Errorf("%w. %s", unread, alone)
	case unread != nil:
		return fmt.Errorf("the metadata in %s could not be checked: %w", settings.DataDir, unread)
	// A node that is Joining was admitted by join_cluster and waits for its leader, so it need not have metadata yet.
	case stored == nil && id.Cluster != "" && !id.Joining && (others || peers):
		return fmt.Errorf("the metadata in %s are missing, so nothing could be checked against them. Mount "+
			"their volume, or start the node while the other members run: it waits until it gets them from those",
			filepath.Join(settings.DataDir, "raft"))
	case stored == nil && id.Cluster != "" && !id.Joining:
		return fmt.Errorf("the metadata in %s are missing, so the node would wait for ever. %s",
			filepath.Join(settings.DataDir, "raft"), alone)
	}
	messages := filepath.Join(settings.DataDir, "queues")
	// id.Up is above 0 once the node has announced a start to its cluster from this disk, so the node may have had copies.
	if entries, _ := (vfs.OS{}).ReadDir(messages); len(entries) == 0 && stored != nil && id.Up > 0 && !settings.Witness {
		settings.Log.Warn("the directory of the messages is missing or empty; a start counts this node's copies "+
			"as lost", "path", messages)
	}
	return nil
}
