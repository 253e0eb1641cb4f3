//go:build ci

package broker

import (
	"errors"
	"io/fs"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/metadata/base/must"
)

// A node does not go on in a directory other than the one it opened, and has everything when that one is back.
func TestDisplacedDataDirectory(t *testing.T) {
	for _, c := range []struct {
		name, path string
		nodes      int
		replaced   bool
	}{
		{"all vanishes", "/data", 3, false},
		{"all is replaced", "/data", 3, true},
		{"messages are replaced", "/data/queues", 1, true},
		{"metadata vanish", "/data/raft", 1, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			withComputers(t, c.nodes, "", func(t *testing.T, all []*member) {
				n := all[0]
				must.Succeed(t, n.disk.MkdirAll("/data/raft"))
				startAll(all...)
				n.client().declare("q", nil).publish("q", "1", "2")
				must.Succeed(t, n.disk.Rename(c.path, "/away"))
				if c.replaced {
					must.Succeed(t, n.disk.MkdirAll(c.path))
				}
				until(t, "the node pauses", func() bool { return !n.Ready() })
				<-time.After(time.Minute) // of virtual time, in which the node tries its disk again and again

				var displaced *vfs.DisplacedError
				if err := n.ProbeDisk(t.Context()); !errors.As(err, &displaced) || displaced.Path != c.path || n.Ready() {
					t.Fatalf("the test write says %v; ready: %v", err, n.Ready())
				}
				if names, err := n.disk.ReadDir(c.path); len(names) > 0 || errors.Is(err, fs.ErrNotExist) == c.replaced {
					t.Fatalf("in the place of the directory: %v, %v", names, err)
				}
				must.Succeed(t, n.disk.Rename("/away", c.path))
				until(t, "the node is back", n.Ready)
				n.client().empties("q", "1", "2")
			})
		})
	}
}
