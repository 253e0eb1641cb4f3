package simulation

import (
	"errors"
	"testing"
	"time"
)

// unmount takes a directory from a node that has ended.
func (n *Node) unmount(dir string) (mount func()) {
	mount = n.remember(dir)
	must(n.c.t, errors.Join(n.disk.mem.RemoveAll(dir), n.disk.mem.SyncDir("/")))
	return mount
}

func TestStagedVolumeMountedLate(t *testing.T) {
	for name, tc := range map[string]struct {
		dir   string
		first bool // the node starts before the others, so nobody can tell it
	}{"all data": {dataDir, false}, "the messages": {storeDir, false}, "the node starts first": {dataDir, true}} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				a, b, n := c.roles()
				c.fill(n, "q", 0)
				n.store("one", "two")
				must(t, n.Stop())
				mount := n.unmount(tc.dir)
				n.Start()
				n.seesInSync(0)
				n.delivers()
				time.Sleep(2 * time.Second) // the others store its incarnation
				must(t, n.Stop())
				if mount(); tc.first {
					a.Kill()
					b.Kill()
				}
				if n.Start(); tc.first {
					time.Sleep(5 * time.Second)
					a.Start()
					time.Sleep(20 * time.Second)
					if conn, err := a.Dial(); err == nil {
						t.Errorf("a leader was elected with the old log's vote: %v", conn.Close())
					}
					b.Start()
				}
				n.seesInSync(0)
				n.delivers("one", "two")
				n.store("three")
				must(t, n.Stop())
				epoch := a.metadataNow().Queues()[0].LastLossEpoch
				n.Start()
				if n.delivers("three"); a.metadataNow().Queues()[0].LastLossEpoch != epoch {
					t.Error("the copy is still taken for outdated")
				}
			})
		})
	}
}
