package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"warren/dataplane/base/files/vfs"
)

// prunedFile lists the IDs of the backups that Prune has removed, one on each line. A push deletes only these backups from a bucket, so a
// directory that has lost its files cannot empty the bucket.
const prunedFile = "PRUNED"

// PrunedIDs lists the backups that Prune has removed from the directory, oldest first.
func (d *Dir) PrunedIDs() ([]string, error) {
	recorded, err := d.readPruned()
	if err != nil {
		return nil, err
	}
	present, err := d.IDs() // an interrupted Prune has recorded backups that still exist
	return slices.DeleteFunc(recorded, func(id string) bool { return slices.Contains(present, id) }), err
}

// readPruned returns the IDs in prunedFile, and skips damaged lines.
func (d *Dir) readPruned() ([]string, error) {
	text, err := os.ReadFile(d.join(prunedFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the list of pruned backups: %w", err)
	}
	return slices.DeleteFunc(strings.Fields(string(text)), func(line string) bool { return !IsID(line) }), nil
}

// recordPruned adds IDs to prunedFile.
func (d *Dir) recordPruned(ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	recorded, err := d.readPruned()
	if err != nil {
		return err
	}
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(recorded, ids))))
	if err := d.writeFile(prunedFile, []byte(strings.Join(all, "\n")+"\n")); err != nil {
		return fmt.Errorf("record the pruned backups in %s: %w", d.join(prunedFile), err)
	}
	return vfs.OS{}.SyncDir(d.path)
}

// removeAndRecord removes the backups p.Removed, and records their IDs first. If the record cannot be written, as on a full disk, the
// removal goes ahead to make room, and the record follows.
func (d *Dir) removeAndRecord(p *PruneResult, needed map[string]bool) error {
	unrecorded := d.recordPruned(p.Removed)
	err := d.remove(p, needed)
	if unrecorded != nil {
		return errors.Join(err, d.recordPruned(p.Removed))
	}
	return err
}

// IsID reports whether text has the form of a backup's ID.
func IsID(text string) bool {
	id, ok := idOf(text)
	return ok && id == text
}
