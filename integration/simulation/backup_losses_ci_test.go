//go:build ci

package simulation

import (
	"context"
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/info"
	snap "warren/dataplane/mirror/snapshot"
)

// Backups and restores of queues that have begun anew, and of clusters that have only just begun.

// loseDisk brings a node back empty, and waits until its unmirrored queue q runs again.
func (n *Node) loseDisk() {
	n.wipe()
	n.PowerOn()
	n.sees("q", "the queue runs again", func(q info.Queue) bool { return q.State == "running" })
	n.peekAll("/", "q")
}

func TestPruneKeepsTheLastBackupBeforeALoss(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 3)
		leader, other, _ := c.roles()
		c.fill(other, "q", 3)
		b := tool{node: leader, dir: t.TempDir()}
		b.create()
		last := b.create().ID
		other.loseDisk()
		publish(t, other.channel(), "q", 7, 9)
		for range 3 {
			b.create()
			dir, err := archive.OpenForWriting(b.dir, false)
			must(t, err)
			p, err := dir.Prune(1)
			must(t, err)
			must(t, dir.Close())
			if p.Kept != 2 || len(p.RetainedForQueues) != 1 || p.RetainedForQueues[0].ID != last {
				t.Fatalf("prune gives %+v, want %s spared", p, last)
			}
		}
		b.restore(backup.RestoreOptions{Selection: backup.Selection{ID: last}, IfNotEmpty: backup.Append})
		leader.holdsNumbers("q", 7, 9, 0, 3)
	})
}

func TestRepeatedReplaceKeepsWhatCameInBetween(t *testing.T) {
	for name, renew := range map[string]func(*Node){
		"a lost disk": (*Node).loseDisk,
		"a new declaration": func(n *Node) {
			_, err := n.channel().QueueDelete("q", false, false, false)
			must(n.c.t, err)
			declareQueue(n.c.t, n.channel(), "q", nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := serving(t, 1, 3)
				leader, other, _ := c.roles()
				c.fill(other, "q", 3)
				b, o := tool{node: leader, dir: t.TempDir()}, backup.RestoreOptions{IfNotEmpty: backup.Replace}
				b.create()
				b.interrupt(1, o)
				renew(other)
				publish(t, other.channel(), "q", 7, 9)
				says(t, b.restore(o).Notes, "keeps its 2 messages")
				leader.holdsNumbers("q", 7, 9, 0, 3)
			})
		})
	}
}

func TestReplaceThatDiesOverItsAccountIsContinued(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		n := c.Nodes[0]
		c.fill(n, "q", 3)
		b, o := tool{node: n, dir: t.TempDir()}, backup.RestoreOptions{IfNotEmpty: backup.Replace}
		b.create()
		ctx, kill := context.WithCancel(context.Background())
		defer kill()
		o.Report = func(*backup.RestoreResult) { kill() }
		if _, err := b.tryRestore(ctx, o); err == nil {
			t.Fatal("the restore has ended after its death")
		}
		publish(t, n.channel(), "q", 7, 9)
		o.Report = func(*backup.RestoreResult) {}
		if !b.restore(o).Resumed || b.restore(backup.RestoreOptions{IfNotEmpty: backup.Skip}).Resumed {
			t.Error("the repeat does not continue the restore, or does not end it")
		}
		n.holdsNumbers("q", 0, 3, 7, 9)
	})
}

func TestGivingUpARestoreIsSaid(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		c.fill(c.Nodes[0], "q", 3)
		b, o := tool{node: c.Nodes[0], dir: t.TempDir()}, backup.RestoreOptions{IfNotEmpty: backup.Replace}
		b.create()
		first, _ := b.foretold(o)
		time.Sleep(time.Minute)
		b.create()
		b.interrupt(1, o)
		o.ID = first.Backup.ID
		_, said := b.foretold(o)
		says(t, said, "gives up the unfinished restore")
	})
}

// dieBefore runs a restore whose first request that is chosen never arrives.
func (b tool) dieBefore(o backup.RestoreOptions, chosen func(request string, args any) bool) {
	t := b.node.c.t
	ctx, kill := context.WithCancel(context.Background())
	defer kill()
	b.before = func(request string, args any) {
		if chosen(request, args) {
			kill()
		}
	}
	if _, err := b.tryRestore(ctx, o); err == nil {
		t.Fatal("the restore has finished")
	}
}

func TestRepeatedReplaceLeavesAnUnpurgedQueueToTheOperator(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		o := backup.RestoreOptions{IfNotEmpty: backup.Replace}
		publish(t, n.channel(), "q", 6, 7)
		b.dieBefore(o, func(_ string, args any) bool {
			r, ok := args.(snap.RestoreRequest)
			return ok && r.Step == snap.StepReplace
		})
		publish(t, n.channel(), "q", 7, 9)
		r, said := b.foretold(o)
		says(t, said, "purge it yourself")
		says(t, r.Failures, "purge it yourself")
		n.holdsNumbers("q", 6, 9)
		b.restore(o)
		n.holdsNumbers("q", 0, 3)
	})
}

func TestRepeatedReplacePushesNothingOutOfANewQueue(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		o := backup.RestoreOptions{IfNotEmpty: backup.Replace}
		b.interrupt(1, o)
		_, err := n.channel().QueueDelete("q", false, false, false)
		must(t, err)
		declareQueue(t, n.channel(), "q", rabbit.Table{"x-max-length": 4})
		publish(t, n.channel(), "q", 7, 9)
		for range 2 { // the restore stays unfinished, or the second would be a new one, and purge
			r, said := b.foretold(o)
			says(t, said, "would push its own 2 out")
			says(t, r.Failures, "raise its length limit")
		}
		n.holdsNumbers("q", 7, 9)
	})
}

func TestRepeatedReplaceLeavesACountedQueueAlone(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		o := backup.RestoreOptions{IfNotEmpty: backup.Replace}
		b.dieBefore(o, func(request string, _ any) bool { return request == string(admin.ClearGlobalParameter) })
		publish(t, n.channel(), "q", 7, 9)
		b.restore(o)
		n.holdsNumbers("q", 0, 3, 7, 9)
	})
}

func TestGuestLosesItsRightsInAVHostThatTheBackupLacks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := tool{node: serving(t, 1, 1).Nodes[0], dir: t.TempDir()}
		must(t, order(b.node, admin.DeleteVHost, admin.VHostDeletion{Name: "/"}))
		b.create()
		b.node = serving(t, 2, 1).Nodes[0]
		_, said := b.foretold(backup.RestoreOptions{})
		says(t, said, "so it loses those that this cluster began with")
		if conn, err := b.node.Dial(); err == nil {
			t.Errorf("guest can still open the virtual host: %v", conn.Close())
		}
	})
}

// unregistered answers for a while as the first node of a new cluster does before it has registered.
type unregistered struct {
	backup.Connection
	until time.Time
}

func (u unregistered) Call(ctx context.Context, request string, args any, row func(any) error) error {
	if request != string(admin.BackupCluster) || time.Now().After(u.until) {
		return u.Connection.Call(ctx, request, args, row)
	}
	c, err := admin.BackupCluster.Ask(ctx, u.Connection, admin.None{})
	if err != nil {
		return err
	}
	c.Addresses = nil
	return row(c)
}

func TestRestoreWaitsForTheFirstNodeOfACluster(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		dir, err := archive.Open(b.dir)
		must(t, err)
		defer dir.Close()
		until := time.Now().Add(time.Second)
		dial := func(ctx context.Context, node, address string) (backup.Connection, error) {
			conn, err := b.dial(ctx, node, address)
			return unregistered{conn, until}, err
		}
		r, err := backup.Restore(t.Context(), dir, backup.RestoreOptions{Dial: dial})
		must(t, err)
		if problems := slices.Concat(r.Losses, r.Failures); len(problems) > 0 {
			t.Fatalf("the restore reports %q", problems)
		}
		n.holdsNumbers("q", 0, 3)
	})
}
