package raftstore

import "github.com/hashicorp/raft"

// Guarded makes a Disk refuse new snapshots while inPlace fails. hashicorp/raft would create their directory, and all above it,
// where the node's volume was mounted before.
func Guarded(d Disk, inPlace func() error) Disk { return guarded{d, inPlace} }

type guarded struct {
	Disk
	inPlace func() error
}

// Create implements raft.SnapshotStore.
func (d guarded) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64,
	transport raft.Transport,
) (raft.SnapshotSink, error) {
	if err := d.inPlace(); err != nil {
		return nil, err
	}
	return d.Disk.Create(version, index, term, members, membersIndex, transport)
}
