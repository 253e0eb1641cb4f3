//go:build ci

package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
	snap "warren/dataplane/mirror/snapshot"
)

func TestShovelsOfEveryPastSkipNothing(t *testing.T) {
	for past := range pasts {
		for _, source := range []string{"stream", "exchange"} {
			for _, defined := range []string{"never", "before", "in between"} {
				restoreLagging(t, past, source, defined)
			}
		}
	}
}

func TestMoversWaitForAnUnfinishedRestore(t *testing.T) {
	for name, define := range map[string]func(*Node){
		"the backup's shovel": func(n *Node) { n.putTransfer("shovel", "s", fanoutShovel) },
		"another shovel":      func(n *Node) { n.putTransfer("shovel", "another", fanoutShovel) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := backUpForwarder(t, "shovelled")
				cure := obstacles["max-queues"](t, b.node)
				b.foretold(backup.RestoreOptions{})
				define(b.node)
				for range 2 {
					time.Sleep(5 * time.Second)
					if held := len(b.node.peekAll("/", "source")); held != 3 {
						t.Fatalf("the source has %d messages", held)
					}
					b.node.crash("source")
					b.foretold(backup.RestoreOptions{})
				}
				cure()
				b.restore(backup.RestoreOptions{})
				time.Sleep(5 * time.Second)
				if got := len(b.node.takeAll("target")); got != 3 {
					t.Errorf("the target has %d messages, want 3", got)
				}
			})
		})
	}
}

func TestLinkWaitsForAnUnfinishedRestore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := serving(t, 1, 1).Nodes[0]
		n.c.fill(n, "q", 3)
		b := tool{node: n, dir: t.TempDir()}
		b.create()
		n.purge("q")
		b.stopAt(snap.StepCount)
		declareQueue(t, n.channel(), "down", nil)
		n.putTransfer("federation-upstream", "up", `{"uri":"amqp://","queue":"q"}`)
		n.putPolicy("federate", "^down$", 0, `{"federation-upstream":"up"}`)
		got, err := n.channel().Consume("down", "", true, false, false, false, nil)
		must(t, err)
		time.Sleep(10 * time.Second)
		if held := len(n.peekAll("/", "q")); held != 3 {
			t.Fatalf("the queue has %d messages", held)
		}
		says(t, b.restore(backup.RestoreOptions{
			Selection: backup.Selection{Queue: "q"}, IfNotEmpty: backup.Skip,
		}).Notes, "another unfinished restore")
		b.restore(backup.RestoreOptions{})
		for range 3 {
			select {
			case <-got:
			case <-time.After(time.Minute):
				t.Fatal("the link does not start")
			}
		}
	})
}

func TestPruneKeepsTheLastBackupBeforeDamage(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := serving(t, 1, 1).Nodes[0]
		n.c.fill(n, "q", 3)
		d, err := n.channel().PublishWithDeferredConfirm("", "q", false, false,
			rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte("3 <message>")})
		must(t, err)
		if !d.Wait() {
			t.Fatal("the message was nacked")
		}
		publish(t, n.channel(), "q", 4, 6)
		b := tool{node: n, dir: t.TempDir()}
		last := b.create().ID
		must(t, n.Stop())
		n.rotMessage("3 <message>")
		n.Start()
		n.sees("q", "the queue runs again", func(q info.Queue) bool { return q.State == "running" })
		n.countsAsLost("q", 1, "4")
		b.create()
		dir, err := archive.OpenForWriting(b.dir, false)
		must(t, err)
		defer dir.Close()
		p, err := dir.Prune(1)
		must(t, err)
		if len(p.RetainedForQueues) != 1 || p.RetainedForQueues[0].ID != last {
			t.Errorf("prune gives %+v, want %s spared", p, last)
		}
	})
}

func TestRestoreOfAVHostNamesTheDefaultUser(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		b := tool{node: c.Nodes[0], dir: t.TempDir()}
		must(t, b.node.importFile([]byte(`{"vhosts":[{"name":"v"}],"users":[{"name":"guest","password":"other","tags":[]}]}`)))
		b.create()
		c.close()
		b.node = serving(t, 2, 1).Nodes[0]
		r := b.restore(backup.RestoreOptions{Selection: backup.Selection{VHosts: []string{"v"}}})
		says(t, r.Notes, "guest with its default password")
	})
}

func TestRestoreNamesWhatTheOldClusterHad(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1, func(c *config.Config) { c.QueueTypes.Default = "quorum" })
		c.fill(c.Nodes[0], "q", 3)
		b := tool{node: c.Nodes[0], dir: t.TempDir()}
		old := b.create().ID
		c.close()
		b.node = serving(t, 2, 1).Nodes[0]
		_, said := b.foretold(backup.RestoreOptions{})
		says(t, said, "had default_queue_type = quorum")
		b.node.purge("q")
		b.create()
		says(t, b.restore(backup.RestoreOptions{Selection: backup.Selection{Queue: "q"}}).Notes, "--id "+old+" chooses")
	})
}
