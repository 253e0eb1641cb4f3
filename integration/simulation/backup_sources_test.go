package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/info"
	"warren/dataplane/vfs"
)

// What a backup is made from, and which backup a restore takes.

func TestBackupDoesNotBuildOnDamage(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		n := c.Nodes[0]
		c.fill(n, "q", 5)
		b := tool{node: n, dir: t.TempDir()}
		first := b.create().Queues[0].Blocks[0]
		overwrite(t, filepath.Join(b.dir, "data", first.File), first.Offset+2)
		says(t, b.create().Notes, first.File+" is damaged")
		n.purge("q")
		b.restore(backup.RestoreOptions{})
		n.holdsNumbers("q", 0, 5)
	})
}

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

func TestBackupGoesOnPastDamageInTheCluster(t *testing.T) {
	for name, c := range map[string]struct {
		nodes          int
		master, mirror []int // damaged messages
		holds          []int
	}{
		"the only copy": {1, []int{3, 4, 8}, nil, []int{0, 3, 5, 8, 9, 10}},
		"the mirror":    {2, nil, []int{3}, []int{0, 10}},
		"both copies":   {2, []int{7}, []int{3}, []int{0, 10}},
		"every copy":    {2, []int{3}, []int{3}, []int{0, 3, 4, 10}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				cluster := serving(t, 1, c.nodes)
				n := cluster.Nodes[0]
				must(t, setPolicy(n, mirrored))
				cluster.fill(n, "q", 0)
				ch := n.channel()
				for i := range 10 {
					d, err := ch.PublishWithDeferredConfirm("", "q", false, false,
						rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: fmt.Appendf(nil, "%d <message>", i)})
					if must(t, err); !d.Wait() {
						t.Fatal("a message was nacked")
					}
				}
				for _, node := range cluster.Nodes { // afterwards no body is in memory
					must(t, node.Stop())
					node.Start()
					n.seesInSync(c.nodes - 1)
				}
				time.Sleep(5 * time.Second)
				q, _ := n.metadataNow().Queue("/", "q")
				for _, node := range cluster.Nodes {
					for _, i := range map[bool][]int{true: c.master, false: c.mirror}[node.Name() == q.Master] {
						node.rotMessage(fmt.Sprintf("%d <message>", i))
					}
				}
				b := tool{node: n, dir: t.TempDir()}
				created, err := b.tryCreate(t.Context(), backup.CreateOptions{})
				if must(t, err); created.Complete() != slices.Equal(c.holds, []int{0, 10}) {
					t.Errorf("the backup lacks %v", created.Missing)
				}
				n.seesInSync(c.nodes - 1)
				if name == "every copy" { // the count must not go with the master that has made it
					for _, node := range cluster.Nodes {
						must(t, node.Stop())
						node.Start()
						n.seesInSync(c.nodes - 1)
						n.countsAsLost("q", 1, "4")
					}
				}
				if !created.Complete() {
					r, _ := b.foretold(backup.RestoreOptions{IfNotEmpty: backup.Replace})
					says(t, r.Losses, "is left as it is: the backup lacks some of its messages")
				}
				n.purge("q")
				_, err = b.tryRestore(t.Context(), backup.RestoreOptions{})
				must(t, err)
				n.holdsNumbers("q", c.holds...)
			})
		})
	}
}

func TestRestoreNeverChoosesAClusterSilently(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		lost := serving(t, 1, 1)
		lost.fill(lost.Nodes[0], "q", 3)
		b := tool{node: lost.Nodes[0], dir: t.TempDir()}
		id := b.create().ID
		lost.close()

		b.node = serving(t, 2, 1).Nodes[0]
		b.create()
		_, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
		if !errors.As(err, new(*backup.SelectionError)) || !strings.Contains(err.Error(), "--id "+id) {
			t.Fatalf("restore beside the backup of an empty successor: %v", err)
		}
		b.restore(backup.RestoreOptions{Selection: backup.Selection{ID: id}})
		publish(t, b.node.channel(), "q", 3, 4)
		b.create()
		b.node.purge("q")
		says(t, b.restore(backup.RestoreOptions{}).Notes, "backups of another cluster")
		b.node.holdsNumbers("q", 0, 4)
	})
}

func TestBackupOfSomeVirtualHostsIsNotTheClusters(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		n := c.Nodes[0]
		c.fill(n, "q", 3)
		must(t, order(n, admin.PutVHost, info.VHost{Name: "empty"}))
		b := tool{node: n, dir: t.TempDir()}
		whole := b.create().ID
		time.Sleep(5 * time.Second)
		newer, err := b.tryCreate(t.Context(), backup.CreateOptions{VHosts: []string{"empty"}})
		must(t, err)
		for _, g := range n.metadataNow().Globals() {
			if g.Name == admin.LastBackupParameter && !strings.Contains(g.Value, whole) {
				t.Errorf("the cluster's last backup is %s, want %s", g.Value, whole)
			}
		}
		n.purge("q")
		says(t, b.restore(backup.RestoreOptions{}).Notes, "; --id "+newer.ID+" chooses it") // a rehearsal has no --vhost
		n.holdsNumbers("q", 0, 3)
		_, err = b.tryRestore(t.Context(), backup.RestoreOptions{Selection: backup.Selection{ID: whole, VHosts: []string{"empty"}, Queue: "q"}})
		says(t, []string{fmt.Sprint(err)}, `a queue of that name in the vhosts ["/"]`)
	})
}

// withoutCatalog is a connection to a node of a release before 0.3.
type withoutCatalog struct{ backup.Connection }

func (c withoutCatalog) Call(ctx context.Context, request string, args any, row func(any) error) error {
	if request == string(admin.BackupObjects) {
		return admin.Errorf(admin.CodeUnsupported, "this node does not know the request")
	}
	return c.Connection.Call(ctx, request, args, row)
}

// createOld makes a backup that has only the JSON definitions.
func (b tool) createOld() {
	t := b.node.c.t
	t.Helper()
	dir, err := archive.OpenForWriting(b.dir, true)
	must(t, err)
	defer dir.Close()
	created, err := backup.Create(context.Background(), dir, backup.CreateOptions{
		Dial: func(ctx context.Context, node, address string) (backup.Connection, error) {
			conn, err := b.dial(ctx, node, address)
			return withoutCatalog{conn}, err
		},
	})
	if must(t, err); created.Catalog != nil || !created.Complete() {
		t.Fatalf("the backup has a catalog, or lacks %v", created.Missing)
	}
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

// The queue of a shovel from an exchange has messages, because the destination is full.
func TestRestoredShovelEmptiesItsQueue(t *testing.T) {
	for name, create := range map[string]func(tool){"catalog": func(b tool) { b.create() }, "JSON": tool.createOld} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := serving(t, 1, 1, named("old"))
				n := c.Nodes[0]
				c.fill(n, "target", 0)
				must(t, order(n, admin.SetPolicy, info.Policy{
					VHost: "/", Name: "full", Pattern: "^target$", Definition: `{"max-length":0,"overflow":"reject-publish"}`,
				}))
				must(t, order(n, admin.SetParameter, admin.ParameterChange{VHost: "/", Component: "shovel", Name: "copy",
					Value: `{"src-uri":"amqp://","src-exchange":"amq.fanout","src-exchange-key":"","dest-uri":"amqp://","dest-queue":"target"}`}))
				c.Eventually(time.Minute, "the shovel binds its queue", func() bool { return len(n.metadataNow().Bindings("/")) > 0 })
				fanOutNumbers(t, n, 0, 5)
				b := tool{node: n, dir: t.TempDir()}
				create(b)
				c.close()

				n = serving(t, 2, 1, named("new")).Nodes[0]
				b.node = n
				b.restore(backup.RestoreOptions{})
				must(t, order(n, admin.ClearPolicy, admin.Named{VHost: "/", Name: "full"}))
				fanOutNumbers(t, n, 5, 7)
				n.c.Eventually(time.Minute, "only the destination has messages", func() bool {
					total := 0
					for _, messages := range n.contents() {
						total += len(messages)
					}
					return total == 7 && len(n.peekAll("/", "target")) == 7
				})
			})
		})
	}
}

func fanOutNumbers(t *testing.T, n *Node, from, to int) {
	ch := n.channel()
	for i := from; i < to; i++ {
		d, err := ch.PublishWithDeferredConfirm("amq.fanout", "", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: fmt.Append(nil, i)})
		if must(t, err); !d.Wait() {
			t.Fatalf("message %d was nacked", i)
		}
	}
}
