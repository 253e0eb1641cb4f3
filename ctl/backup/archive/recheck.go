package archive

import (
	"fmt"
	"io/fs"
	"math"
)

// While a backup runs, another program, such as a clean-up job, can remove or change its data files. Reading them all back would double the
// disk's work, so only the files that the file system reports as changed are read again.

// watch notices that somebody else has written to a file between two writes of its owner.
type watch struct {
	last    fs.FileInfo // nil: the owner has not written yet
	changed bool
}

// note remembers the file's state after a write of its owner.
func (w *watch) note(now fs.FileInfo, err error) { w.last, w.changed = now, w.changed || err != nil }

// compare sets changed if the file's size or modification time differs from the noted state, or cannot be read.
func (w *watch) compare(now fs.FileInfo, err error) {
	w.changed = w.changed || err != nil || w.last != nil && (now.Size() != w.last.Size() || !now.ModTime().Equal(w.last.ModTime()))
}

// Recheck checks that the data files of a backup are still intact, both those that w has written and the earlier ones. Call it after Close.
// Error: *DamageError.
func (w *Writer) Recheck(b *Backup) error {
	seen := map[string]bool{}
	for i := range b.Queues {
		for _, block := range b.Queues[i].Blocks {
			if seen[block.File] {
				continue
			}
			seen[block.File] = true
			was, _ := w.finishedStates.Load(block.File)
			if now, err := fileStateOf(w.dir.join(dataDir, block.File)); err == nil && was == now {
				continue
			}
			if err := w.dir.Check(block, math.MaxInt64); err != nil {
				return fmt.Errorf("no backup was made, because its directory has changed meanwhile (%w); run the command again", err)
			}
		}
	}
	return nil
}
