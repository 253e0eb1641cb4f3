//go:build ci

package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/backup"
)

func TestRestorePushesNothingOutOfOtherQueues(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, *Node, *rabbit.Channel){
		"delayed": func(t *testing.T, _ *Node, ch *rabbit.Channel) {
			args := rabbit.Table{"x-delayed-type": "fanout"}
			must(t, ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, args))
			must(t, ch.ExchangeBind("amq.fanout", "", "later", false, nil))
			must(t, ch.QueueBind("live", "", "amq.fanout", false, nil))
			sendThree(t, ch, "later", rabbit.Table{"x-delay": 20_000})
		},
		"dead letters": func(t *testing.T, _ *Node, ch *rabbit.Channel) {
			args := lettersTo("live")
			args["x-message-ttl"] = 20_000
			declareQueue(t, ch, "brief", args)
			publish(t, ch, "brief", 0, 3)
		},
		"shovel": func(t *testing.T, n *Node, ch *rabbit.Channel) {
			n.putPolicy("closed", "^live$", 0, `{"max-length":0,"overflow":"reject-publish"}`)
			n.c.fill(n, "source", 3)
			n.putTransfer("shovel", "s", `{"src-uri":"amqp://","src-queue":"source","dest-uri":"amqp://","dest-queue":"live"}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := serving(t, 1, 1)
				b := tool{node: c.Nodes[0], dir: t.TempDir()}
				ch := b.node.channel()
				declareQueue(t, ch, "live", nil)
				prepare(t, b.node, ch)
				b.create()
				c.close()

				n := serving(t, 2, 1).Nodes[0]
				b.node, ch = n, n.channel()
				n.putPolicy("cap", "^live$", 9, `{"max-length":4}`)
				declareQueue(t, ch, "live", nil)
				publish(t, ch, "live", 10, 12)
				r, said := b.foretold(backup.RestoreOptions{IfNotEmpty: backup.Skip})
				says(t, said, `push out the 2 of queue "live"`)
				says(t, r.Losses, "--allow-overflow")
				time.Sleep(30 * time.Second)
				n.holdsNumbers("live", 10, 12)

				publish(t, ch, "live", 10, 11)
				b.restore(backup.RestoreOptions{IfNotEmpty: backup.Skip, AllowOverflow: name == "shovel"})
				n.c.Eventually(time.Minute, "the messages arrive", func() bool { return len(n.peekAll("/", "live")) == 4 })
				n.holdsNumbers("live", 10, 11, 0, 3)
			})
		})
	}
}

func TestAppendPushesNoHistoryOut(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := tool{node: serving(t, 1, 1).Nodes[0], dir: t.TempDir()}
		ch := b.node.channel()
		must(t, ch.ExchangeDeclare("h", "x-recent-history", true, false, false, false, rabbit.Table{"x-recent-history-length": 3}))
		sendThree(t, ch, "h", nil)
		b.create()
		r, _ := b.foretold(backup.RestoreOptions{IfNotEmpty: backup.Append})
		says(t, r.Losses, "would push its own 3 out")
		b.restore(backup.RestoreOptions{IfNotEmpty: backup.Append, AllowOverflow: true})
	})
}

func TestRestoreGivesExistingShovelsTheirPast(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		define := func(n *Node) {
			declareQueue(t, n.channel(), "copy", nil)
			n.putTransfer("shovel", "tail", `{"src-uri":"amqp://","src-queue":"log","dest-uri":"amqp://","dest-queue":"copy"}`)
			n.putTransfer("shovel", "far", `{"src-uri":"amqp://far","src-exchange":"x","dest-uri":"amqp://","dest-queue":"copy"}`)
			n.putTransfer("federation-upstream", "up", `{"uri":"amqp://far"}`)
			n.c.Eventually(time.Minute, "the shovel has a position", func() bool {
				p, _ := n.metadataNow().Parameter("/", "shovel", "tail")
				return p.Position != nil && p.Position.Source != ""
			})
		}
		stream := rabbit.Table{"x-queue-type": "stream"}
		c := serving(t, 1, 1, named("old"))
		b := tool{node: c.Nodes[0], dir: t.TempDir()}
		declareQueue(t, b.node.channel(), "log", stream)
		publish(t, b.node.channel(), "log", 0, 3)
		define(b.node)
		site := b.create().ClusterName
		c.close()

		n := serving(t, 2, 1, named("new")).Nodes[0]
		b.node = n
		declareQueue(t, n.channel(), "log", stream)
		define(n)
		r, said := b.foretold(backup.RestoreOptions{})
		says(t, said, "comes back at offset 3")
		if len(r.Losses)+len(r.Failures) > 0 {
			t.Fatalf("the restore reports %q and %q", r.Losses, r.Failures)
		}
		s := n.metadataNow()
		for _, p := range s.AllParameters() {
			if s.SiteOf(p) != site || s.ClusterName() == site {
				t.Errorf("%s has the site %q in cluster %q, want %q", p.Name, s.SiteOf(p), s.ClusterName(), site)
			}
		}
		publish(t, n.channel(), "log", 3, 4)
		n.c.Eventually(time.Minute, "the shovel goes on", func() bool { return len(n.peekAll("/", "copy")) > 0 })
		n.holdsNumbers("copy", 3, 4)
	})
}
