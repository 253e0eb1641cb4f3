package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
)

const storeDir = dataDir + "/queues"

// remember takes a picture of a directory, and of the metadata if it has them. setBack is for a node that has ended.
func (n *Node) remember(dir string) (setBack func()) {
	synctest.Wait() // no write is half done
	mem, content := n.disk.mem, map[string][]byte{}
	for _, p := range below(mem, dir) {
		content[p], _ = vfs.ReadFile(mem, p) // it has just been opened
	}
	raft := n.disk.metadata[dataDir+"/raft"].clone()
	return func() {
		err := mem.RemoveAll(dir)
		for _, p := range slices.Sorted(maps.Keys(content)) {
			err = errors.Join(err, mem.MkdirAll(filepath.Dir(p)), vfs.WriteFile(mem, p, content[p]))
			for p != "/" {
				p = filepath.Dir(p)
				err = errors.Join(err, mem.SyncDir(p))
			}
		}
		if err != nil {
			n.c.t.Fatalf("set the disk of %s back: %v", n.Name(), err)
		}
		if dir == dataDir {
			n.disk.mu.Lock()
			defer n.disk.mu.Unlock()
			n.disk.metadata[dataDir+"/raft"] = raft
		}
	}
}

// spoilEnd flips a bit of the last write to the journal of a node that has ended.
func (n *Node) spoilEnd(rng *rand.Rand) {
	for _, p := range slices.Backward(below(n.disk.mem, storeDir)) {
		b, _ := vfs.ReadFile(n.disk.mem, p)
		if written := len(bytes.TrimRight(b, "\x00")); written > 0 && strings.HasSuffix(p, ".journal") {
			at := written - 1 - rng.IntN(min(written, 40))
			n.c.Note(fmt.Sprintf("flip a bit at %d of %d in %s: %v", at, written, p, n.disk.mem.FlipBit(p, int64(at), rng.UintN(8))))
			return
		}
	}
}

// badBlackout is a power failure of all nodes in which one disk forgets its last synced writes, or damages the very last.
func badBlackout(n *Node, rng *rand.Rand) (mend func()) {
	harm := func() { n.spoilEnd(rng) }
	if rng.IntN(3) > 0 {
		harm = n.remember(storeDir)
		time.Sleep(upTo(rng, oneOf(rng, 20*time.Millisecond, time.Second)))
	}
	mend = blackout(n, rng)
	harm()
	return mend
}
