package simulation

import (
	"context"
	"fmt"
	"regexp"
	"sync/atomic"
	"syscall"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/dataplane/vfs"
)

// A node returns with a copy that has lost its place in a queue which is down. Its disk fails at one step of setting the messages aside.
// The node tries again, and an operator can salvage each message once.
func TestStagedSettingAsideFails(t *testing.T) {
	const inQueue = `/queues/queues/\d+`
	for name, step := range map[string]struct {
		kind vfs.OpKind
		path string
	}{
		"write the messages": {vfs.OpWrite, inQueue + `/.*\.segment$`},
		"write the state":    {vfs.OpWrite, inQueue + `/STATE`},
		"sync the directory": {vfs.OpSyncDir, inQueue + `$`},
		"rename":             {vfs.OpRename, inQueue + `$`},
		"sync the new name":  {vfs.OpSyncDir, `/aside$`},
	} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 5, func(t *testing.T, c *Cluster) {
				leader, master, stale := c.roles()
				must(t, setPolicy(leader, placed(master, stale)))
				c.fill(master, "q", 0)
				master.store("one", "two", "three")
				must(t, stale.Stop())
				must(t, setPolicy(leader, placed(master)))
				must(t, master.Stop())
				leader.sees("q", "is down", func(q info.Queue) bool { return q.State == "down" })
				var failures atomic.Int32
				path := regexp.MustCompile(step.path)
				stale.disk.mem.Fault(func(op vfs.Op) error {
					if op.Kind == step.kind && path.MatchString(op.Path) && failures.Add(1) <= 2 {
						return syscall.EIO
					}
					return nil
				})
				stale.Start()
				c.logs("content of this copy set aside")
				if failures.Load() < 2 {
					t.Fatalf("the disk has failed %d times, want 2", failures.Load())
				}
				master.Start()
				leader.seesInSync(0)
				leader.delivers("one", "two", "three")
				stale.salvageAll()
				leader.delivers("one", "two", "three")
			})
		})
	}
}

// salvageAll publishes all that the node has set aside to the queues that it came from.
func (n *Node) salvageAll() { n.salvageAllAs(admin.Salvage{}) }

func (n *Node) salvageAllAs(request admin.Salvage) {
	n.c.t.Helper()
	must(n.c.t, n.Connect().Close())
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) error {
		sets, err := admin.ListSalvage.All(ctx, a, admin.None{})
		for _, set := range sets {
			request.Set = set.Name
			done, err := admin.PublishSalvage.Ask(ctx, a, request)
			if err != nil || done.Damage != "" || done.Published != set.Messages {
				return fmt.Errorf("salvage %+v: %+v, error %v", set, done, err)
			}
		}
		return err
	}))
}
