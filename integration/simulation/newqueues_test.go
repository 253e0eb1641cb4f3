package simulation

import (
	"context"
	"errors"
	"path/filepath"

	"warren/ctl/admin"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/info"
)

// stallMessages keeps the nodes from storing anything of their queues. Their metadata still work.
func (c *Cluster) stallMessages() (mend func()) {
	var mends []func()
	for _, n := range c.Nodes {
		n.disk.mu.Lock()
		n.disk.raftLive = true
		n.disk.mu.Unlock()
		mends = append(mends, n.disk.hang())
	}
	return func() {
		for _, mend := range mends {
			mend()
		}
	}
}

// running waits until so many queues run and their masters answer, and returns them with their figures.
func (n *Node) running(count int) (queues []info.Queue) {
	n.c.t.Helper()
	n.c.await(recovery, "all queues run", func() error {
		return n.Ask(func(ctx context.Context, a admin.Node) (err error) {
			queues, err = admin.ListQueues.All(ctx, a, admin.QueueQuery{VHost: "/", Figures: true})
			for _, q := range queues {
				if q.State != "running" && q.State != "idle" || !q.Known {
					return lacking(&q)
				}
			}
			if err == nil && len(queues) != count {
				n.c.t.Fatalf("there are %d queues, want %d", len(queues), count)
			}
			return err
		})
	})
	return queues
}

// snapshotDisk copies the node's messages, and returns what puts that copy in their place.
func (n *Node) snapshotDisk() (restore func()) {
	files := map[string][]byte{}
	for _, p := range below(n.disk.mem, dataDir+"/queues") {
		files[p], _ = vfs.ReadFile(n.disk.mem, p)
	}
	return func() {
		must(n.c.t, n.disk.mem.RemoveAll(dataDir+"/queues"))
		for p, content := range files {
			must(n.c.t, errors.Join(n.disk.mem.MkdirAll(filepath.Dir(p)), vfs.ReplaceFile(n.disk.mem, p, content)))
		}
	}
}
