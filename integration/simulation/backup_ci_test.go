//go:build ci

package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/info"
	snap "warren/dataplane/mirror/snapshot"
)

// The directory was written by the first release that had backups. Never change it.
func TestRestoreOfFormat1(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := serving(t, 1, 1).Nodes[0]
		tool{node: n, dir: "../../ctl/backup/archive/testdata/v1"}.restore(backup.RestoreOptions{})
		n.holdsNumbers("orders", 1, 4)
	})
}

func TestBackupKeepsDeliveryCounts(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 3)
		n := c.Nodes[0]
		ch := n.channel()
		declareQueue(t, ch, "q", rabbit.Table{"x-queue-type": "quorum"})
		publish(t, ch, "q", 0, 1)
		b := tool{node: n, dir: t.TempDir()}
		b.create()
		for range 2 {
			d, _, err := ch.Get("q", false)
			must(t, errors.Join(err, d.Reject(true)))
		}
		time.Sleep(time.Second) // the mirrors are told
		b.create()
		_, err := ch.QueueDelete("q", false, false, false)
		must(t, err)
		b.restore(backup.RestoreOptions{Selection: backup.Selection{Queue: "q"}})
		n.nowInSync(2)
		if got := n.takeAll("q"); len(got) != 1 || fmt.Sprint(got[0].Headers["x-delivery-count"]) != "2" {
			t.Errorf("got %+v, want a message that was given back twice", got)
		}
	})
}

// A node that starts from an old disk gives the same epochs and positions to other messages.
func TestBackupAfterGoingBackInTime(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		n := c.Nodes[0]
		c.fill(n, "q", 0)
		must(t, n.Stop())
		disk, raft := map[string][]byte{}, n.disk.metadata[dataDir+"/raft"].clone()
		for _, path := range below(n.disk.mem, dataDir) {
			disk[path], _ = vfs.ReadFile(n.disk.mem, path)
		}
		b := tool{node: n, dir: t.TempDir()}
		for _, from := range []int{0, 5} {
			must(t, n.disk.mem.RemoveAll(dataDir))
			for path, content := range disk {
				must(t, errors.Join(n.disk.mem.MkdirAll(filepath.Dir(path)), vfs.ReplaceFile(n.disk.mem, path, content)))
			}
			n.disk.metadata[dataDir+"/raft"] = raft.clone()
			time.Sleep(time.Second)
			n.Start()
			n.sees("q", "runs", func(q info.Queue) bool { return q.State != "down" })
			publish(t, n.channel(), "q", from, from+3)
			publish(t, n.channel(), "q", 99, 100) // both histories end alike
			b.create()
			b.restore(backup.RestoreOptions{IfNotEmpty: backup.Replace})
			n.holdsNumbers("q", from, from+3, 99, 100)
			must(t, n.Stop())
		}
	})
}

func TestBackupCopiesOnlyWhatIsNew(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 3)
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 10)
		leader.seesInSync(1)
		var readAt sync.Map
		b := tool{leader, t.TempDir(), func(_ string, args any) {
			if r, ok := args.(snap.ReadRequest); ok {
				readAt.Store(r.Node, true)
			}
		}}
		copies := func(want uint64) string {
			t.Helper()
			created := b.create()
			if created.Copied != want {
				t.Errorf("the backup copied %d messages, want %d", created.Copied, want)
			}
			return created.ID
		}
		first := copies(10)
		if _, bothered := readAt.Load(master.Name()); bothered {
			t.Error("the backup read from the master, which has a mirror")
		}
		copies(0)
		ch := leader.channel()
		_, _, err := ch.Get("q", true)
		must(t, err)
		publish(t, ch, "q", 10, 11) // the mirror has the removal, too
		master.Kill()
		publish(t, ch, "q", 11, 15)
		copies(5)

		_, err = ch.QueuePurge("q", false)
		must(t, err)
		b.restore(backup.RestoreOptions{Selection: backup.Selection{Queue: "q"}})
		leader.holdsNumbers("q", 1, 15)
		b.restore(backup.RestoreOptions{Selection: backup.Selection{Queue: "q", ID: first}})
		leader.holdsNumbers("q", 0, 10)
	})
}

func TestRestoreIntoAQueueWithMessages(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		n := c.Nodes[0]
		c.fill(n, "q", 3)
		c.fill(n, "other", 2)
		b, ch := tool{node: n, dir: t.TempDir()}, n.channel()
		b.create()
		n.holdsNumbers("other", 0, 2)
		for _, dryRun := range []bool{true, false} {
			_, err := b.tryRestore(context.Background(), backup.RestoreOptions{DryRun: dryRun})
			if refused := (*backup.NotEmptyError)(nil); !errors.As(err, &refused) || !strings.Contains(err.Error(), `"q" in vhost "/" has 3`) {
				t.Fatalf("restore into a queue with messages: %v", err)
			}
		}
		if plan := b.restore(backup.RestoreOptions{IfNotEmpty: backup.Replace, DryRun: true}); len(plan.Queues) != 2 {
			t.Errorf("the dry run names %v", plan.Queues)
		}
		n.holdsNumbers("other")
		b.restore(backup.RestoreOptions{Selection: backup.Selection{Queue: "q", ToQueue: "aside"}})
		n.holdsNumbers("aside", 0, 3)
		n.holdsNumbers("q", 0, 3)
		for choice, want := range map[backup.IfNotEmpty][]int{backup.Append: {7, 9, 0, 3}, backup.Replace: {0, 3}, backup.Skip: {7, 9}} {
			publish(t, ch, "q", 7, 9)
			b.restore(backup.RestoreOptions{IfNotEmpty: choice})
			n.holdsNumbers("q", want...)
			n.holdsNumbers("other", 0, 2)
		}
	})
}

func TestBackupAndRestoreGoOnAfterAnInterruption(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 3)
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 0)
		publishSized(t, master.channel(), "q", 0, 4*block, blockMessage)
		ctx, cancel := context.WithCancel(context.Background())
		b := tool{leader, t.TempDir(), nth(3, func(snap.ReadRequest) bool { return true }, func(snap.ReadRequest) { cancel() })}
		if _, err := b.tryCreate(ctx, backup.CreateOptions{}); !errors.Is(err, context.Canceled) {
			t.Fatalf("interrupted backup: %v", err)
		}
		if _, err := b.tryRestore(context.Background(), backup.RestoreOptions{}); !errors.As(err, new(*backup.SelectionError)) {
			t.Fatalf("restore of an unfinished backup: %v", err)
		}
		if created := b.create(); created.Copied != 2*block {
			t.Errorf("the resumed backup copied %d messages, want %d", created.Copied, 2*block)
		}

		_, err := leader.channel().QueuePurge("q", false)
		must(t, err)
		writes := func(r snap.RestoreRequest) bool { return r.Step == snap.StepWrite }
		ctx, cancel = context.WithCancel(context.Background())
		b.before = nth(2, writes, func(snap.RestoreRequest) { cancel() })
		if _, err := b.tryRestore(ctx, backup.RestoreOptions{}); !errors.Is(err, context.Canceled) {
			t.Fatalf("interrupted restore: %v", err)
		}
		leader.holdsNumbers("q", 0, block) // a consumer has taken these, and must not get them again
		time.Sleep(30 * time.Second)       // origins of dead letters are swept
		// The mirror lacks a block that the master has taken.
		var mend func()
		cutOff := nth(1, writes, func(snap.RestoreRequest) {
			mend = c.cut(func(from, to string) bool { return master.touches(from, to) && mirror.touches(from, to) })
		})
		kill := nth(2, writes, func(snap.RestoreRequest) { master.Kill(); mend() })
		b.before = func(request string, args any) { cutOff(request, args); kill(request, args) }
		if r := b.restore(backup.RestoreOptions{}); !r.Resumed {
			t.Error("the restore does not say that it went on with an earlier one")
		}
		leader.holdsNumbers("q", block, 4*block)
	})
}

func TestBackupNamesWhatItLacks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 3)
		leader, other, _ := c.roles()
		c.fill(other, "alone", 1)
		c.fill(leader, "q", 0)
		publishSized(t, leader.channel(), "q", 0, 3*block, blockMessage)
		other.Kill()
		b := tool{node: leader, dir: t.TempDir()}
		began := time.Now()
		created, err := b.tryCreate(context.Background(), backup.CreateOptions{Meter: backup.Meter{BytesPerSecond: 8 * snap.BlockBytes}})
		must(t, err)
		if len(created.Missing) != 1 || created.Missing[0].Name.Name != "alone" || created.Messages() != 3*block {
			t.Fatalf("the backup has %d messages and lacks %v", created.Messages(), created.Missing)
		}
		if took := time.Since(began); took < time.Second/4 {
			t.Errorf("3 MiB at 8 MiB a second took %s", took)
		}
		must(t, leader.Ask(func(ctx context.Context, n admin.Node) error {
			all, err := admin.ListGlobalParameters.All(ctx, n, admin.None{})
			if slices.ContainsFunc(all, func(p info.Parameter) bool { return p.Name == admin.LastBackupParameter }) {
				t.Error("the cluster has recorded a partial backup as complete")
			}
			return err
		}))

		blocks := created.Queues[0].Blocks
		damaged := blocks[1]
		overwrite(t, filepath.Join(b.dir, "data", damaged.File), damaged.Offset+100)
		_, err = leader.channel().QueuePurge("q", false)
		must(t, err)
		r, err := b.tryRestore(context.Background(), backup.RestoreOptions{})
		must(t, err)
		if len(r.Losses) != 2 || !strings.Contains(r.Losses[0], `"alone"`) || !strings.Contains(r.Losses[1], damaged.File) {
			t.Errorf("the restore reports %q", r.Losses)
		}
		leader.holdsNumbers("q", 0, int(damaged.Positions.First())-1, int(damaged.Positions.Last()), 3*block)
	})
}

// A dead letter leaves its source after its target was looked at, and before its source is.
func TestBackupOfAMovingLetter(t *testing.T) {
	for _, moment := range []string{"between the watches", "between the marks", "while the node forgets it", "past an expelled mirror"} {
		t.Run(moment, func(t *testing.T) { inBubble(t, func(t *testing.T) { backUpMovingLetter(t, moment) }) })
	}
}

func TestBackupKeepsWhatMessagesCarry(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		must(t, setPolicy(c.Nodes[0], `{"ha-mode":"all"}`))
		ch, began := c.Nodes[0].channel(), time.Now()
		declareQueue(t, ch, "ranked", rabbit.Table{"x-max-priority": 5})
		declareQueue(t, ch, "brief", lettersTo("dead"))
		declareQueue(t, ch, "dead", nil)
		declareQueue(t, ch, "due", nil)
		must(t, ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
		must(t, ch.QueueBind("due", "", "later", false, nil))
		send := func(exchange, key string, m rabbit.Publishing) {
			d, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
			must(t, err)
			if !d.Wait() {
				t.Fatalf("a message to %s was nacked", key)
			}
		}
		send("", "ranked", rabbit.Publishing{Body: []byte("transient")})
		send("", "ranked", rabbit.Publishing{Body: bytes.Repeat([]byte("large"), snap.PieceBytes/4), DeliveryMode: rabbit.Persistent})
		send("", "ranked", rabbit.Publishing{
			Body: []byte("urgent"), Priority: 4, DeliveryMode: rabbit.Persistent, MessageId: "m", UserId: "guest", Timestamp: time.Unix(7, 0),
			Headers: rabbit.Table{"small": int16(3), "bytes": []byte{0, 255}, "nested": rabbit.Table{"a": 1.5}},
		})
		send("", "brief", rabbit.Publishing{Body: []byte("0"), Expiration: "60000"})
		send("later", "", rabbit.Publishing{Body: []byte("1"), Headers: rabbit.Table{"x-delay": 60000}})
		unacked, _, err := ch.Get("ranked", false)
		must(t, err)
		dir := t.TempDir()
		tool{node: c.Nodes[0], dir: dir}.create()
		must(t, unacked.Reject(true))
		want := c.Nodes[0].takeAll("ranked")
		c.close()

		time.Sleep(30 * time.Second)
		n := serving(t, 2, 2).Nodes[1]
		tool{node: n, dir: dir}.restore(backup.RestoreOptions{})
		n.nowInSync(1)
		got := n.takeAll("ranked")
		for i := range min(len(got), len(want)) {
			got[i].Acknowledger = want[i].Acknowledger
			if !reflect.DeepEqual(got[i], want[i]) {
				t.Errorf("message %d is %.300s, want %.300s", i, fmt.Sprintf("%+v", got[i]), fmt.Sprintf("%+v", want[i]))
			}
		}
		if len(got) != 3 || !got[0].Redelivered || got[1].Redelivered {
			t.Fatalf("got %d messages, want three of which the first is redelivered", len(got))
		}
		time.Sleep(time.Until(began.Add(59 * time.Second)))
		n.holdsNumbers("dead")
		n.holdsNumbers("due")
		time.Sleep(3 * time.Second)
		n.holdsNumbers("dead", 0, 1)
		n.holdsNumbers("due", 1, 2)
	})
}
