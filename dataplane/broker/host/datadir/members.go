package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"warren/dataplane/base/files/vfs"
)

// membersFile is the content of the file "members". It lists the cluster's members for times when the metadata are not open.
type membersFile struct {
	Format  int      `json:"format"`
	Members []Member `json:"members"`
}

// Member is a member of the node's cluster as the node knew it.
type Member struct {
	Node    string `json:"node"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
	// Incarnation is the member's newest incarnation that the metadata knew. The node reports it to a member that checks whether its own
	// disk is outdated.
	Incarnation uint64 `json:"incarnation,omitempty"`
}

func (d *Dir) membersPath() string { return filepath.Join(d.path, "members") }

// Members returns the members that the node last stored, including itself. It returns none if the node belongs to no cluster.
func (d *Dir) Members() ([]Member, error) {
	b, err := vfs.ReadFile(d.files, d.membersPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the members of the cluster: %w", err)
	}
	var stored membersFile
	if err := json.Unmarshal(b, &stored); err != nil {
		return nil, fmt.Errorf("read the members of the cluster in %s: %w", d.membersPath(), err)
	}
	return stored.Members, nil
}

// SetMembers replaces what Members returns.
func (d *Dir) SetMembers(members []Member) error {
	b, err := json.Marshal(membersFile{Format: format, Members: members})
	if err != nil {
		return fmt.Errorf("encode the members of the cluster: %w", err)
	}
	if err := vfs.ReplaceFile(d.files, d.membersPath(), b); err != nil {
		return fmt.Errorf("store the members of the cluster: %w", err)
	}
	return nil
}

// Wipe empties a data directory that nothing else is using. The node's name, its incarnation and its quarantined messages stay. The
// metadata are deleted first, because without them any remaining messages are quarantined at the next start rather than served.
func (d *Dir) Wipe() error {
	if err := d.removeData(); err != nil {
		return err
	}
	// The identity forgets everything that concerns the former cluster and the deleted data.
	_, err := d.update(func(id *Identity) {
		id.Joining, id.Identified, id.Retiring, id.Cluster = false, false, false, ""
		id.OutdatedBefore, id.OldMetadata = 0, false
		id.clearFresh()
	})
	return err
}

// History is the subdirectory with the cluster's charts and events. It is deleted with the cluster's other data.
const History = "history"

// EssentialEntries returns the entries of a data directory that a running node never replaces and cannot do without, parents first.
func EssentialEntries() []string {
	return []string{
		"raft", "raft/raft.db", "raft/snapshots", "queues", "queues/journal", "queues/digests", "queues/queues", "queues/aside",
	}
}

// removeData deletes the metadata, the list of members, the history and all messages that are not quarantined. The identity stays.
func (d *Dir) removeData() error {
	names := []string{"raft", oldMetadataDir, "members", History}
	stored, err := d.allButQuarantine()
	if err != nil {
		return fmt.Errorf("empty the data directory: %w", err)
	}
	for _, name := range append(names, stored...) {
		if err := d.files.RemoveAll(filepath.Join(d.path, name)); err != nil {
			return fmt.Errorf("empty the data directory: %w", err)
		}
	}
	return nil
}

// Quarantine returns the directory of the quarantined messages, and whether it may hold any.
func (d *Dir) Quarantine() (path string, holds bool) {
	path = filepath.Join(d.path, "queues", "aside")
	sets, err := d.files.ReadDir(path)
	return path, len(sets) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist)
}

// allButQuarantine returns the paths of the message store's parts, except for the quarantined messages, which no other node has.
func (d *Dir) allButQuarantine() (names []string, _ error) {
	if _, kept := d.Quarantine(); !kept {
		return []string{"queues"}, nil
	}
	parts, err := d.files.ReadDir(filepath.Join(d.path, "queues"))
	for _, part := range parts {
		if part != "aside" {
			names = append(names, filepath.Join("queues", part))
		}
	}
	return names, err
}

// ReadMembers is Members for a data directory that another process may have open.
func ReadMembers(files vfs.FS, path string) ([]Member, error) {
	return (&Dir{files: files, path: path}).Members()
}

// IsUnused reports whether the directory was found empty (Fresh) and has never been in a cluster, so that its metadata hold nothing: the node
// has started on it, but has proposed no incarnation (Up). A crash during the first start may have left the metadata unfinished.
func (id Identity) IsUnused() bool {
	return id.Fresh && id.Up == 0 && id.Cluster == "" && id.Incarnation > 0
}
