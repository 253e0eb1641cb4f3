//go:build ci

package archive

import (
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/must"
)

// The clock stands still in the bubble, so only its size can end a file.
func TestDataFileEndsAt64MiB(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDir(t)
		id, err := d.NewID(time.Now())
		must.Succeed(t, err)
		w, data := d.NewWriter(id, "cluster"), make([]byte, 1<<20)
		var files []string
		for i := range uint64(65) {
			block, err := w.Add(1, "term", snapshot.Block{Positions: snapshot.Between(i+1, i+2), Data: data})
			must.Succeed(t, err)
			files = append(files, block.File)
		}
		_, err = w.Close()
		must.Succeed(t, err)
		for file, want := range map[string]int{files[0]: 64, files[64]: 1} {
			index, err := d.ReadIndex(file)
			must.Succeed(t, err)
			if len(index.Blocks) != want {
				t.Errorf("%s has %d blocks of 1 MiB, want %d", file, len(index.Blocks), want)
			}
		}
	})
}
