package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"warren/dataplane/vfs"
)

// Pruned is the result of Prune.
type Pruned struct {
	Removed []string // IDs, newest first
	Kept    int
	Files   int // data files that were removed
	Bytes   int64
}

// Prune keeps the newest keep backups, and the newest complete one, of each cluster and each choice of virtual hosts. It removes the
// other backups, and the data files that neither a kept nor an interrupted backup needs. The directory must be open for writing.
func (d *Dir) Prune(keep int) (p Pruned, _ error) {
	if keep < 1 {
		return p, errors.New("at least one backup must be kept")
	}
	if err := d.lock(formatFile, os.O_RDWR, unix.LOCK_EX); err != nil {
		return p, err
	}
	needed, err := d.choose(keep, &p)
	if err != nil {
		return Pruned{}, fmt.Errorf("nothing was removed: %w", err)
	}
	sizes, err := d.DataFiles()
	if err != nil {
		return Pruned{}, err
	}
	for _, id := range p.Removed { // manifests first: a crash must leave no backup without its data
		for _, file := range manifestFiles(id) {
			if err := os.Remove(d.join(file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return p, err
			}
		}
	}
	if err := (vfs.OS{}).SyncDir(d.join(manifestDir)); err != nil {
		return p, err
	}
	for name, size := range sizes {
		if !needed[name] {
			if err := os.Remove(d.join(dataDir, name)); err != nil {
				return p, err
			}
			p.Files, p.Bytes = p.Files+1, p.Bytes+size
		}
	}
	return p, nil
}

// choose decides which backups go, and returns the data files that stay.
func (d *Dir) choose(keep int, p *Pruned) (needed map[string]bool, _ error) {
	ids, err := d.IDs()
	if err != nil {
		return nil, err
	}
	unfinished, err := d.Unfinished()
	if err != nil {
		return nil, err
	}
	needed = map[string]bool{}
	for _, name := range unfinished {
		needed[name] = true
	}
	kept, complete := map[string]int{}, map[string]bool{}
	for _, id := range slices.Backward(ids) {
		b, _, err := d.Load(id)
		if err != nil {
			return nil, fmt.Errorf("%w; bring one of the two files back, or delete both", err)
		}
		series := fmt.Sprintf("%s %q", b.Cluster, b.VHosts)
		if kept[series] >= keep && (complete[series] || !b.Complete()) {
			p.Removed = append(p.Removed, id)
			continue
		}
		kept[series], complete[series], p.Kept = kept[series]+1, complete[series] || b.Complete(), p.Kept+1
		for _, q := range b.Queues {
			for _, block := range q.Blocks {
				needed[block.File] = true
			}
		}
	}
	return needed, nil
}
