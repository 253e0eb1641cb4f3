package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"warren/dataplane/base/files/textfile"
	"warren/dataplane/base/files/vfs"
)

// prunedFile lists the backups that Prune has removed. A push deletes only these backups from a bucket, so a directory that has lost its
// files cannot empty the bucket.
const prunedFile = "PRUNED"

// Pruned maps the ID of each pruned backup to its [Manifest.Sum], because a backup of another directory can have the same ID. The sum is
// empty if an operator has added the ID to the file.
type Pruned map[string]string

// Pruned returns the backups that Prune has removed from the directory.
func (d *Dir) Pruned() (Pruned, error) {
	pruned, err := d.readPruned()
	if err != nil {
		return nil, err
	}
	present, err := d.IDs()
	for _, id := range present { // an interrupted Prune has recorded backups that still exist
		delete(pruned, id)
	}
	return pruned, err
}

// readPruned reads prunedFile, and skips the lines that do not begin with an ID.
func (d *Dir) readPruned() (Pruned, error) {
	text, err := os.ReadFile(d.join(prunedFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the list of pruned backups: %w", err)
	}
	pruned := Pruned{}
	for line := range textfile.Lines(string(textfile.Decode(text))) {
		if id, sum, _ := strings.Cut(strings.TrimSpace(line), " "); IsID(id) {
			pruned[id] = sum
		}
	}
	return pruned, nil
}

// recordPruned adds backups to prunedFile.
func (d *Dir) recordPruned(more Pruned) error {
	if len(more) == 0 {
		return nil
	}
	all, err := d.readPruned()
	if err != nil {
		return err
	}
	maps.Copy(all, more)
	var text []byte
	for _, id := range slices.Sorted(maps.Keys(all)) {
		text = fmt.Appendln(text, id, all[id])
	}
	if err := d.writeFile(prunedFile, text); err != nil {
		return fmt.Errorf("record the pruned backups in %s: %w", d.join(prunedFile), err)
	}
	return vfs.OS{}.SyncDir(d.path)
}

// removeAndRecord removes the backups p.Removed, and records them first. If the record cannot be written, as on a full disk, the removal
// goes ahead to make room, and the record follows.
func (d *Dir) removeAndRecord(p *PruneResult, needed map[string]bool) error {
	pruned := Pruned{}
	for _, id := range p.Removed {
		m, err := d.ReadManifest(id)
		if err != nil {
			return err
		}
		pruned[id] = m.Sum()
	}
	unrecorded := d.recordPruned(pruned)
	err := d.remove(p, needed)
	if unrecorded != nil {
		return errors.Join(err, d.recordPruned(pruned))
	}
	return err
}

// IsID reports whether text has the form of a backup's ID.
func IsID(text string) bool {
	id, ok := idOf(text)
	return ok && id == text
}
