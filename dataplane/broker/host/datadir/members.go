package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"warren/dataplane/base/files/vfs"
)

// membersFile is the file "members": whom the node knew, for when the metadata are closed.
type membersFile struct {
	Format  int      `json:"format"`
	Members []Member `json:"members"`
}

// Member is a member of the node's cluster as the node knew it.
type Member struct {
	Node    string `json:"node"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
	// Incarnation is the newest one that the metadata knew; the node says so to one whose disk may be older.
	Incarnation uint64 `json:"incarnation,omitempty"`
}

func (d *Dir) membersPath() string { return filepath.Join(d.path, "members") }

// Members are those that the node knew when it stored them, itself among them; none if it belongs to no cluster.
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

// Wipe empties a data directory that nothing else uses; the node's name, its incarnation and its quarantined messages stay.
// The metadata go first: without them, messages are set aside at the next start rather than served.
func (d *Dir) Wipe() error {
	if err := d.removeData(); err != nil {
		return err
	}
	_, err := d.update(func(id *Identity) {
		id.Joining, id.Identified, id.Retiring, id.Cluster = false, false, false, ""
		id.OutdatedBefore, id.OldMetadata = 0, false
		id.settle()
	})
	return err
}

// History is the subdirectory with the cluster's charts and events, which go with the cluster's other data.
const History = "history"

// Parts are the entries of a data directory that a running node never replaces and cannot do without, parents first.
func Parts() []string {
	return []string{
		"raft", "raft/raft.db", "raft/snapshots", "queues", "queues/journal", "queues/digests", "queues/queues", "queues/aside",
	}
}

func (d *Dir) removeData() error {
	names := []string{"raft", oldMetadata, "members", History}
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

// Quarantine is the directory of the quarantined messages, and whether it may hold any.
func (d *Dir) Quarantine() (path string, holds bool) {
	path = filepath.Join(d.path, "queues", "aside")
	sets, err := d.files.ReadDir(path)
	return path, len(sets) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist)
}

// allButQuarantine names the parts of the message store, without the quarantined messages: no other node has those.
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

// Unused says that the directory was found empty and has never been in a cluster, so its metadata hold nothing. A crash
// during the first start may have left them unfinished.
func (id Identity) Unused() bool {
	return id.Fresh && id.Up == 0 && id.Cluster == "" && id.Incarnation > 0
}
