package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
)

// A disk is outdated if its node has run on another one since (docs/design/recovery.md, An outdated store).

// unknownIndex is Identity.OutdatedBefore until the node has caught up with the metadata.
const unknownIndex = math.MaxUint64

// oldMetadata is where metadata are kept that were older than their node.
const oldMetadata = "raft.outdated"

// StoreSetBackText tells operators what follows from StoreSetBack.
const StoreSetBackText = "the message store is older than the rest of the data directory; " +
	"its copies continue only the queues that have no other copy"

// StoreSetBack says whether the message store is from before the node's last start; begun is what store.LastBegun says of it.
func (id Identity) StoreSetBack(begun uint64) bool { return begun != 0 && begun < id.Messages }

// SetStoreOutdated remembers that no copy in the message store may pass for a whole one.
func (d *Dir) SetStoreOutdated() error {
	_, err := d.update(func(id *Identity) { id.OutdatedBefore = unknownIndex })
	return err
}

// SetOutdated is SetStoreOutdated for the whole directory. The cluster has seen that incarnation on another disk.
func (d *Dir) SetOutdated(known uint64) error {
	_, err := d.update(func(id *Identity) {
		id.OutdatedBefore, id.OldMetadata, id.Above = unknownIndex, true, max(id.Above, known)
	})
	return err
}

// SetCaughtUp tells an outdated store the index of the metadata, before the node is up.
func (d *Dir) SetCaughtUp(index uint64) error {
	_, err := d.update(func(id *Identity) {
		if id.OutdatedBefore == unknownIndex {
			id.OutdatedBefore = index + 1
		}
	})
	return err
}

// SetOldMetadataAside completes SetOutdated while the metadata are closed. The node then returns as on a new disk: it
// has no vote until the others have sent it the metadata.
func (d *Dir) SetOldMetadataAside() error {
	if !d.Identity().OldMetadata {
		return nil
	}
	from, to := filepath.Join(d.path, "raft"), filepath.Join(d.path, oldMetadata)
	if _, err := d.files.ReadDir(from); !errors.Is(err, fs.ErrNotExist) { // an earlier start may have come so far
		if err := errors.Join(d.files.RemoveAll(to), d.files.Rename(from, to), d.files.SyncDir(d.path)); err != nil {
			return fmt.Errorf("set the outdated metadata aside: %w", err)
		}
	}
	_, err := d.update(func(id *Identity) { id.OldMetadata, id.Up = false, 0 })
	return err
}
