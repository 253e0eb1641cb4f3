//go:build ci

package simulation

import (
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
	"warren/dataplane/base/info"
)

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
					must(t, err)
					if !d.Wait() {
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
				must(t, err)
				if created.Complete() != slices.Equal(c.holds, []int{0, 10}) {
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
				must(t, order(n, admin.ClearPolicy, admin.ObjectName{VHost: "/", Name: "full"}))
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
