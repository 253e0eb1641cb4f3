package raftstore

import "github.com/hashicorp/raft"

// GuardedDisk returns a Disk that refuses new snapshots while inPlace returns an error, as when the node's volume is no longer mounted.
// Otherwise hashicorp/raft would create the snapshot directory and its parents under the empty mount point.
func GuardedDisk(d Disk, inPlace func() error) Disk { return guarded{d, inPlace} }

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
