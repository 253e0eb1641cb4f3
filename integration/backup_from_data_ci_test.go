//go:build ci

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

// awaitDigests waits until a snapshot of a node's disk tells where its journal ends. A write may be under way.
func awaitDigests(t *testing.T, c *cluster.Cluster, node int) {
	t.Helper()
	cluster.Eventually(t, harness.Hang, "the digests have caught up with the journal", func() bool {
		dir := t.TempDir()
		if os.CopyFS(filepath.Join(dir, "data"), os.DirFS(c.DataDir(node))) != nil {
			return false
		}
		out, _ := c.Shell("bin/warren backup create " + dir + "/probe --from-data " + dir + "/data").CombinedOutput()
		return strings.Contains(string(out), "Backup ") && !strings.Contains(string(out), "may be cut short")
	})
}

func TestBackupFromDataIsCompleteOnlyWithProof(t *testing.T) {
	t.Parallel()
	p, c := &backupPage{t: t, root: t.TempDir()}, cluster.Start(t, 3)
	keep := func(node int, name string) {
		if err := os.CopyFS(filepath.Join(p.root, name), os.DirFS(c.DataDir(node))); err != nil {
			t.Fatal(err)
		}
	}
	c.Ctl(1, "set_policy", "ha", "^", fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q],"ha-sync-mode":"automatic"}`,
		c.Name(1), c.Name(2)))
	harness.DeclareQueue(t, c, 1, "orders")
	harness.AwaitCopiesAt(t, c, 1, "orders", "the mirror is synchronised", harness.InSync(1))
	publishOrders(t, c, 1, 0, 20)
	awaitDigests(t, c, 2)
	c.Kill(2)
	keep(2, "mirror")
	publishOrders(t, c, 1, 20, 50)
	p.shell(c, "warren backup create -n rabbit@host1 /backup/nightly", 0)
	awaitDigests(t, c, 1)
	c.Kill(1)
	c.Kill(3)
	keep(1, "master")
	keep(1, "emptied")
	keep(3, "third")
	if err := os.RemoveAll(filepath.Join(p.root, "emptied", "queues")); err != nil {
		t.Fatal(err)
	}

	const create = "warren backup create /backup/rescue --from-data "
	p.says(p.shell(c, create+"/mnt/master /mnt/third", 0), "is complete: 50 messages")
	p.says(p.shell(c, create+"/mnt/mirror /mnt/master", 0), "is complete: 50 messages")
	p.says(p.shell(c, create+"/mnt/mirror /mnt/third", 69), "fallen out of sync")
	p.says(p.shell(c, create+"/mnt/emptied /mnt/mirror /mnt/third", 69), "fallen out of sync")
	p.says(p.shell(c, create+"/mnt/mirror", 69), "it is not known whether its copies here stayed in sync", "newer queues")

	p.says(p.shell(c, "warren backup create /backup/nightly --from-data /mnt/mirror /mnt/third", 69), "behind the earlier backup")
	p.says(p.shell(c, "warren backup prune /backup/nightly --keep 1", 0), "does not count")
	c.StartNodes(1, 3)
	p.says(p.shell(c, "warren backup restore -n rabbit@host1 /backup/nightly", 65), "choose one with --id")
}

// The digests are from before the last confirms, as they are if a node dies within milliseconds of those.
func TestBackupFromDataDoubtsAJournalThatIsAheadOfItsDigests(t *testing.T) {
	t.Parallel()
	p, c := &backupPage{t: t, root: t.TempDir()}, cluster.Start(t, 1)
	var queues []string
	for i := range 100 {
		queues = append(queues, fmt.Sprintf(`{"vhost":"/","name":"q%d","durable":true}`, i))
	}
	file := filepath.Join(p.root, "definitions.json")
	must.Succeed(t, os.WriteFile(file, []byte(`{"queues":[`+strings.Join(queues, ",")+`]}`), 0o600))
	c.Ctl(1, "import_definitions", file) // the IDs of later queues are above the Raft index
	harness.DeclareQueue(t, c, 1, "orders")
	publishOrders(t, c, 1, 0, 20)
	p.shell(c, "warren backup create -n rabbit@host1 /backup/nightly", 0)
	digests := filepath.Join(c.DataDir(1), "queues", "digests")
	must.Succeed(t, os.CopyFS(filepath.Join(p.root, "digests"), os.DirFS(digests)))
	publishOrders(t, c, 1, 20, 30)
	p.shell(c, "warren backup create -n rabbit@host1 /backup/nightly", 0)
	awaitDigests(t, c, 1)
	c.Kill(1)

	create := "warren backup create /backup/rescue --from-data " + c.DataDir(1)
	p.says(p.shell(c, create, 0), "is complete: 30 messages", "not stopped in order")
	must.Succeed(t, os.RemoveAll(digests))
	must.Succeed(t, os.Rename(filepath.Join(p.root, "digests"), digests))
	p.says(p.shell(c, create, 69), "is partial", "when its node died")
}

// A snapshot of a running node looks like the disk of one that has crashed, unless the other directories know better.
func TestBackupFromDataDoubtsAnEarlySnapshot(t *testing.T) {
	t.Parallel()
	for sign, later := range map[string]func(t *testing.T, c *cluster.Cluster){
		"a stop in order": func(_ *testing.T, c *cluster.Cluster) { c.StopNode(1) },
		"a new queue": func(t *testing.T, c *cluster.Cluster) {
			harness.DeclareQueue(t, c, 1, "later")
			c.Kill(1)
		},
	} {
		t.Run(sign, func(t *testing.T) {
			p, c := &backupPage{t: t, root: t.TempDir()}, cluster.Start(t, 3)
			keep := func(node int, name string) {
				if err := os.CopyFS(filepath.Join(p.root, name), os.DirFS(c.DataDir(node))); err != nil {
					t.Fatal(err)
				}
			}
			harness.DeclareQueue(t, c, 1, "orders")
			publishOrders(t, c, 1, 0, 10)
			cluster.Eventually(t, harness.Hang, "no file goes away during the snapshot", func() bool {
				at := filepath.Join(p.root, "snapshot")
				return os.RemoveAll(at) == nil && os.CopyFS(at, os.DirFS(c.DataDir(1))) == nil
			})
			publishOrders(t, c, 1, 10, 30)
			later(t, c)
			c.Kill(2)
			c.Kill(3)
			keep(2, "second")
			keep(3, "third")
			p.says(p.shell(c, "warren backup create /backup/rescue --from-data /mnt/snapshot /mnt/second /mnt/third", 69), "orders")
		})
	}
}

func TestBackupFromDataNotesTheQueuesOfAForgottenNode(t *testing.T) {
	t.Parallel()
	p, c := &backupPage{t: t, root: t.TempDir()}, cluster.Start(t, 3)
	harness.DeclareQueue(t, c, 3, "orders")
	publishOrders(t, c, 3, 0, 5)
	c.Ctl(3, "stop_app")
	c.Kill(3)
	c.Ctl(1, "forget_cluster_node", c.Name(3))
	c.Kill(1)
	c.Kill(2)
	out, _ := c.Shell(fmt.Sprint("bin/warren backup create ", p.root, "/rescue --from-data ", c.DataDir(1), " ", c.DataDir(3))).CombinedOutput()
	p.says(string(out), "leaves out 1 of the queues")
}

func TestBackupFromDataNotesADeletedQueueThatADiskStillHas(t *testing.T) {
	t.Parallel()
	p, c := &backupPage{t: t, root: t.TempDir()}, cluster.Start(t, 3)
	harness.DeclareQueue(t, c, 3, "orders")
	publishOrders(t, c, 3, 0, 5)
	c.Ctl(3, "stop_app")
	c.Kill(3)
	c.Ctl(1, "delete_vhost", "/")
	c.Kill(1)
	c.Kill(2)
	out, _ := c.Shell(fmt.Sprint("bin/warren backup create ", p.root, "/rescue --from-data ", c.DataDir(1), " ", c.DataDir(3))).CombinedOutput()
	p.says(string(out), "have their deletion")
	p.says(string(out), "1 of the deleted queues")
}

func TestBackupFromDataTellsOfMessagesThatWereSetAside(t *testing.T) {
	t.Parallel()
	p, c := &backupPage{t: t, root: t.TempDir()}, cluster.Start(t, 3)
	harness.DeclareQueue(t, c, 1, "orders")
	publishOrders(t, c, 1, 0, 20)
	// The queue continues on an empty disk and fills up, so the messages of the old disk have to wait when that disk returns.
	c.StopNode(1)
	oldDisk := c.DataDir(1) + ".old"
	if err := os.Rename(c.DataDir(1), oldDisk); err != nil {
		t.Fatal(err)
	}
	c.StartNode(1)
	c.Ctl(1, "set_policy", "full", "^", `{"ha-mode":"all","ha-sync-mode":"automatic","max-length":30}`)
	awaitCopies(t, c, "orders", "three copies", harness.InSync(2))
	publishOrders(t, c, 1, 20, 50)
	c.StopNode(1)
	if err := harness.FirstOf(os.RemoveAll(c.DataDir(1)), os.Rename(oldDisk, c.DataDir(1))); err != nil {
		t.Fatal(err)
	}
	c.StartNode(1)
	cluster.Eventually(t, harness.Hang, "the old master has set its messages aside", func() bool {
		return strings.Contains(c.Tool("rabbitmqctl", 1, "salvage").Stdout, "orders")
	})
	create := "warren backup create /backup/rescue --from-data"
	for _, node := range []int{2, 3, 1} {
		c.StopNode(node)
		create += " " + c.DataDir(node)
	}
	p.says(p.shell(c, create, 69), "is partial", "set aside in "+c.DataDir(1)+" (20)")
}
