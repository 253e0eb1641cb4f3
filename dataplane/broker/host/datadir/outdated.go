package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
)

// A disk is outdated if its node has run on another disk since, as after the restore of an old snapshot (docs/design/recovery.md, An
// outdated store).

// unknownIndex is the value of Identity.OutdatedBefore until the node has caught up with the metadata.
const unknownIndex = math.MaxUint64

// oldMetadataDir is the directory in which outdated metadata are kept.
const oldMetadataDir = "raft.outdated"

// StoreRolledBackText tells operators the consequence when IsStoreRolledBack is true.
const StoreRolledBackText = "the message store is older than the rest of the data directory; " +
	"its copies continue only the queues that have no other copy"

// IsStoreRolledBack reports whether the message store is from before the node's last start. begun is the newest incarnation that the store
// itself has recorded (store.LastRecordedIncarnation), or 0 if that is unknown. Identity.Messages is the incarnation that the store should have.
func (id Identity) IsStoreRolledBack(begun uint64) bool { return begun != 0 && begun < id.Messages }

// SetStoreOutdated remembers that no copy of a queue in the message store may count as complete.
func (d *Dir) SetStoreOutdated() error {
	_, err := d.update(func(id *Identity) { id.OutdatedBefore = unknownIndex })
	return err
}

// SetOutdated is SetStoreOutdated for the whole directory, including the metadata. known is the incarnation that the cluster has seen on
// another disk. It is kept in Identity.Above, so that the next incarnation is higher.
func (d *Dir) SetOutdated(known uint64) error {
	_, err := d.update(func(id *Identity) {
		id.OutdatedBefore, id.OldMetadata, id.Above = unknownIndex, true, max(id.Above, known)
	})
	return err
}

// SetCaughtUp stores the current index of the metadata as Identity.OutdatedBefore, if the store was found outdated. A copy that has not
// rejoined its queue since that index may lack any message. SetCaughtUp is called before the node is up.
func (d *Dir) SetCaughtUp(index uint64) error {
	_, err := d.update(func(id *Identity) {
		if id.OutdatedBefore == unknownIndex {
			id.OutdatedBefore = index + 1
		}
	})
	return err
}

// SetOldMetadataAside completes SetOutdated by moving the metadata away, which must be closed. The node then returns as if on a new disk,
// and has no vote until the other nodes have sent it the metadata.
func (d *Dir) SetOldMetadataAside() error {
	if !d.Identity().OldMetadata {
		return nil
	}
	from, to := filepath.Join(d.path, "raft"), filepath.Join(d.path, oldMetadataDir)
	if _, err := d.files.ReadDir(from); !errors.Is(err, fs.ErrNotExist) { // an earlier start may have moved the directory already
		if err := errors.Join(d.files.RemoveAll(to), d.files.Rename(from, to), d.files.SyncDir(d.path)); err != nil {
			return fmt.Errorf("set the outdated metadata aside: %w", err)
		}
	}
	_, err := d.update(func(id *Identity) { id.OldMetadata, id.Up = false, 0 }) // as on a new disk, no incarnation has been proposed from here
	return err
}
