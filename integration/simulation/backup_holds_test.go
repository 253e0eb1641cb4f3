package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/broker/config"
	snap "warren/dataplane/mirror/snapshot"
)

// Shovels and links that somebody else defines while a restore is unfinished, and backups that do not know their past.

const (
	tailShovel     = `{"src-uri":"amqp://","src-queue":"log","dest-uri":"amqp://","dest-queue":"copy"}`
	exchangeShovel = `{"src-uri":"amqp://","src-exchange":"amq.fanout","src-exchange-key":"","dest-uri":"amqp://","dest-queue":"copy"}`
)

// pasts are the ways in which a backup knows or lacks the past of its shovels.
var pasts = map[string]func(tool){"catalog": func(b tool) { b.create() }, "JSON": tool.createOld}

// backUpLagging returns a tool at a new cluster, with a backup in which a shovel has not moved the numbers 0 to 4.
// Each of the others is a further queue with messages.
func backUpLagging(t *testing.T, past, shovel string, others ...string) tool {
	c := New(t, Options{Nodes: 1, DiskSize: 64 << 20, Configure: func(c *config.Config) {
		c.DiskFree, c.ClusterName = config.Limit{Absolute: 1}, "old"
	}})
	n := c.Nodes[0]
	n.Start()
	must(t, n.Connect().Close())
	n.putPolicy("full", "^copy$", 0, `{"max-length":0,"overflow":"reject-publish"}`)
	for _, name := range others {
		c.fill(n, name, 3)
	}
	n.defineLagging(shovel)
	must(t, n.channel().QueueBind("log", "", "amq.fanout", false, nil))
	fanOutNumbers(t, n, 0, 5)
	b := tool{node: n, dir: t.TempDir()}
	pasts[past](b)
	c.close()
	b.node = serving(t, 2, 1, named("new")).Nodes[0]
	return b
}

func (n *Node) defineLagging(shovel string) {
	declareQueue(n.c.t, n.channel(), "log", rabbit.Table{"x-queue-type": "stream"})
	declareQueue(n.c.t, n.channel(), "copy", nil)
	n.putTransfer("shovel", "s", shovel)
	time.Sleep(5 * time.Second)
}

func TestRestoredShovelsSkipNothing(t *testing.T) {
	restoreLagging(t, "catalog", "stream", "in between")
	restoreLagging(t, "JSON", "stream", "never")
	restoreLagging(t, "JSON", "exchange", "before")
}

// restoreLagging restores a shovel that was behind. defined is when the new cluster gets the shovel from elsewhere.
func restoreLagging(t *testing.T, past, source, defined string) {
	shovel := map[string]string{"stream": tailShovel, "exchange": exchangeShovel}[source]
	t.Run(past+"/"+source+"/"+defined, func(t *testing.T) {
		inBubble(t, func(t *testing.T) {
			b := backUpLagging(t, past, shovel)
			if defined == "in between" {
				b.stopAt(snap.StepCount)
			}
			if defined != "never" {
				b.node.defineLagging(shovel)
			}
			r := b.restore(backup.RestoreOptions{})
			if source == "stream" && past != "catalog" {
				says(t, r.Notes, "the shovel copies it again")
			}
			must(t, order(b.node, admin.ClearPolicy, admin.ObjectName{VHost: "/", Name: "full"}))
			time.Sleep(time.Minute)
			fanOutNumbers(t, b.node, 5, 7)
			time.Sleep(5 * time.Second)
			b.node.holdsNumbers("copy", 0, 7)
			for name, messages := range b.node.contents() {
				if name[1] != "log" && len(messages) > 0 {
					t.Errorf("%s keeps %d messages", name[1], len(messages))
				}
			}
		})
	})
}
