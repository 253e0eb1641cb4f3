//go:build ci

package simulation

import (
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/base/info"
)

// A mirror loses its place while its node is away. If the master's disk has lost a message, the old copy gives that one back.
func TestStagedStaleCopyKeepsWhatWasDamaged(t *testing.T) {
	for name, salvaged := range map[string][]string{"whole": nil, "damaged": {"the first"}} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 5, func(t *testing.T, c *Cluster) {
				leader, master, stale := c.roles()
				must(t, setPolicy(leader, placed(master, stale)))
				c.fill(master, "q", 0)
				master.store("the first", "the second")
				must(t, stale.Stop())
				must(t, setPolicy(leader, placed(master)))
				must(t, master.Stop())
				left := []string{"the first", "the second"}
				if salvaged != nil {
					master.spoil(left[0])
					left = left[1:]
				}
				master.Start()
				leader.seesInSync(0)
				leader.delivers(left...)
				stale.Start()
				time.Sleep(time.Minute)
				leader.delivers(salvaged...)
			})
		})
	}
}

// A node gets its volume back after its queue has continued without it. Its disk fails at one step of setting the messages aside.
// The node tries again, and gives each message back once.
func TestStagedSettingAsideFails(t *testing.T) {
	const inQueue = `/queues/aside/unfinished-\d+`
	for name, step := range map[string]struct {
		kind memfs.OpKind
		path string
	}{
		"write the messages": {memfs.OpWrite, inQueue + `/.*\.segment$`},
		"write the state":    {memfs.OpWrite, inQueue + `/STATE`},
		"sync the directory": {memfs.OpSyncDir, inQueue + `$`},
		"rename":             {memfs.OpRename, inQueue + `$`},
		"sync the new name":  {memfs.OpSyncDir, `/aside$`},
	} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 5, func(t *testing.T, c *Cluster) {
				leader, master, stale := c.roles()
				must(t, setPolicy(leader, strings.ReplaceAll(placed(master, stale), "when-synced", "always")))
				c.fill(master, "q", 0)
				master.store("one", "two", "three")
				c.powerOffAll()
				master.unmount(dataDir)
				mount := stale.unmount(dataDir)
				for _, n := range c.Nodes {
					n.PowerOn()
				}
				must(t, leader.Connect().Close())
				leader.seesInSync(1)
				must(t, stale.Stop())
				mount()
				var failures atomic.Int32
				path := regexp.MustCompile(step.path)
				stale.disk.mem.Fault(func(op memfs.Op) error {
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
				time.Sleep(5 * time.Second)
				leader.delivers("one", "two", "three")
			})
		})
	}
}

// A member of a quorum queue loses its place while its node is away, and the only other member then loses its disk. The old copy cannot join
// a quorum queue again, so its node sets the messages aside and deletes it. The node keeps the copy while its disk fails to set them aside.
func TestStagedStaleCopyStaysUntilItIsSetAside(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		leader, master, stale := c.roles()
		member := admin.MemberRequest{VHost: "/", Name: "q", Type: "quorum", Node: stale.Name()}
		declareQueue(t, master.channel(), "q", rabbit.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 1})
		must(t, order(leader, admin.AddMember, member))
		leader.seesInSync(1)
		master.store("one", "two", "three")
		stale.Kill()
		leader.seesInSync(0)
		member.Force = true
		must(t, order(leader, admin.DeleteMember, member))
		master.wipe()
		leader.sees("q", "is down", func(q info.Queue) bool { return q.State == "down" })

		var failures atomic.Int32
		stale.disk.mem.Fault(func(op memfs.Op) error {
			if op.Kind == memfs.OpRename && strings.Contains(op.Path, "/aside/unfinished-") && failures.Add(1) <= 2 {
				return syscall.EIO
			}
			return nil
		})
		stale.Start()
		c.logs("content of this copy set aside")
		if failures.Load() < 2 {
			t.Fatalf("the disk has failed %d times, want 2", failures.Load())
		}
		master.PowerOn()
		must(t, master.Connect().Close())
		time.Sleep(5 * time.Second) // the node reports meanwhile that its copy is gone
		must(t, leader.promote())
		leader.seesInSync(0)
		stale.salvageAll()
		leader.delivers("one", "two", "three")
	})
}
