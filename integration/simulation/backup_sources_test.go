package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/files/vfs"
)

// What a backup is made from, and which backup a restore takes.

// rotMessage flips a bit wherever the node's disk has a text.
func (n *Node) rotMessage(text string) {
	n.c.t.Helper()
	found := false
	for _, path := range below(n.disk.mem, dataDir+"/queues") {
		content, err := vfs.ReadFile(n.disk.mem, path)
		must(n.c.t, err)
		if at := bytes.Index(content, []byte(text)); at >= 0 {
			must(n.c.t, n.disk.mem.FlipBit(path, int64(at), 0))
			found = true
		}
	}
	if !found {
		n.c.t.Fatalf("%q is not on the disk of %s", text, n.Name())
	}
}

func (n *Node) countsAsLost(queue string, messages uint64, positions string) {
	n.c.t.Helper()
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) error {
		all, err := admin.ListQueues.All(ctx, a, admin.QueueQuery{VHost: "/", Name: queue, Figures: true})
		if err == nil && (all[0].Lost != messages || all[0].LostPositions != positions) {
			err = fmt.Errorf("%s counts %d messages as lost, at %q", queue, all[0].Lost, all[0].LostPositions)
		}
		return err
	}))
}

// createOld makes a backup as a release before 0.3 has: with only the JSON definitions, and with the cluster's name in the names of shovels' queues.
func (b tool) createOld() {
	t, old := b.node.c.t, b.create().Backup
	t.Helper()
	dir, err := archive.OpenForWriting(b.dir, true)
	must(t, err)
	defer dir.Close()
	old.Catalog, old.Definitions = nil, bytes.ReplaceAll(old.Definitions, []byte("(local)"), []byte(old.ClusterName))
	for i := range old.Queues {
		old.Queues[i].Name.Name = strings.ReplaceAll(old.Queues[i].Name.Name, "(local)", old.ClusterName)
	}
	old.ID, err = dir.NewID(time.Now())
	must(t, errors.Join(err, dir.Commit(old)))
}

// An import of definitions would leave out or change each of these queues.
func TestRestoreOfWarrensOwnAndOlderQueues(t *testing.T) {
	for name, create := range map[string]func(tool){"catalog": func(b tool) { b.create() }, "JSON": tool.createOld} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				const link = "federation: orders -> site-b"
				c := serving(t, 1, 1, named("old"))
				n := c.Nodes[0]
				c.fill(n, link, 3)
				c.fill(n, "untyped", 2)
				c.fill(n, "events", 1)
				ch := n.channel()
				must(t, ch.QueueBind("events", "#", "amq.rabbitmq.event", false, rabbit.Table{"small": int8(1)}))
				must(t, n.defaultToQuorum("/"))
				b := tool{node: n, dir: t.TempDir()}
				create(b)
				bindings := len(n.metadataNow().Bindings("/"))
				b.restore(backup.RestoreOptions{IfNotEmpty: backup.Skip})
				if now := n.metadataNow().Bindings("/"); len(now) != bindings {
					t.Errorf("a restore into the same cluster has made the bindings %v", now)
				}
				c.close()

				b.node = serving(t, 2, 1, named("new")).Nodes[0]
				b.restore(backup.RestoreOptions{})
				b.node.holdsNumbers(link, 0, 3)
				declareQueue(t, b.node.channel(), "untyped", nil)
				b.node.holdsNumbers("untyped", 0, 2)
				if v, _ := b.node.metadataNow().Vhost("/"); v.DefaultQueueType != "quorum" {
					t.Errorf("the default type is %q", v.DefaultQueueType)
				}
				declareQueue(t, b.node.channel(), "noticed", nil)
				b.node.c.Eventually(time.Minute, "events arrive behind the restored message", func() bool {
					events := b.node.peekAll("/", "events")
					created := func(m admin.PeekedMessage) bool { return strings.Contains(string(m.Properties), "noticed") }
					return string(events[0].Body) == "0" && slices.ContainsFunc(events, created)
				})
			})
		})
	}
}

func fanOutNumbers(t *testing.T, n *Node, from, to int) {
	ch := n.channel()
	for i := from; i < to; i++ {
		d, err := ch.PublishWithDeferredConfirm("amq.fanout", "", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: fmt.Append(nil, i)})
		must(t, err)
		if !d.Wait() {
			t.Fatalf("message %d was nacked", i)
		}
	}
}
