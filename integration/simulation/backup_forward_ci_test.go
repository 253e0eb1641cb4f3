//go:build ci

package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/broker/config"
	snap "warren/dataplane/mirror/snapshot"
)

func TestNothingMovesOnBeforeItsTargetIsRestored(t *testing.T) {
	for name, obstruct := range obstacles {
		t.Run(name, func(t *testing.T) {
			forEachForwarder(t, func(t *testing.T, kind string) {
				b := backUpForwarder(t, kind)
				cure := obstruct(t, b.node)
				r, _ := b.foretold(backup.RestoreOptions{})
				says(t, r.Failures, `not in place as the backup has it: queue "target"`)
				time.Sleep(5 * time.Second)
				cure()
				b.finish(kind)
			})
		})
	}
}

func TestRunningShovelPoursNothingIntoAGap(t *testing.T) {
	for _, name := range []string{"s", "another"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := backUpForwarder(t, "shovelled")
				declareQueue(t, b.node.channel(), "source", nil)
				b.node.putTransfer("shovel", name, fanoutShovel)
				cure := obstacles["max-queues"](t, b.node)
				r, _ := b.foretold(backup.RestoreOptions{})
				says(t, r.Failures, "not in place")
				if held := len(b.node.peekAll("/", "source")); held != 3 {
					t.Errorf("the source has %d messages", held)
				}
				time.Sleep(5 * time.Second)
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

func TestForwardedMessagesOutliveAnInterruption(t *testing.T) {
	for name, between := range map[string]func(*Node){
		"crash": func(n *Node) { n.crash("target") },
		"purge": func(n *Node) { n.purge("target") },
	} {
		t.Run(name, func(t *testing.T) {
			forEachForwarder(t, func(t *testing.T, kind string) {
				b := backUpForwarder(t, kind)
				b.stopAt(snap.StepCount)
				between(b.node)
				b.finish(kind)
			})
		})
	}
}

func TestPassedOnMessagesComeAgainIfTheirTargetHasGone(t *testing.T) {
	forEachForwarder(t, func(t *testing.T, kind string) {
		b := backUpForwarder(t, kind)
		b.stopBeforeTheEnd()
		b.node.c.Eventually(time.Minute, "the messages arrive", func() bool { return len(b.node.peekAll("/", "target")) == 3 })
		_, err := b.node.channel().QueueDelete("target", false, false, false)
		must(t, err)
		b.finish(kind)
	})
}

func TestPassedOnMessagesComeAgainOnlyIfTheirTargetIsPurged(t *testing.T) {
	t.Run("purge", func(t *testing.T) { loseTargetsOwn(t, (*Node).purge, 0, 3, 10, 13) })
	t.Run("crash", func(t *testing.T) { loseTargetsOwn(t, (*Node).crash, 10, 13, 0, 3) })
}

func TestHoldOutlivesAFailover(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := backUpForwarder(t, "expired")
		b.node.c.close()
		c := serving(t, 3, 3)
		b.node = c.Nodes[0]
		must(t, setPolicy(b.node, `{"ha-mode":"all"}`))
		b.stopAt(snap.StepCount)
		source, _ := b.node.metadataNow().Queue("/", "source")
		master := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Name() == source.Master })
		b.node = c.Nodes[(master+1)%3]
		c.Nodes[master].Kill()
		time.Sleep(20 * time.Second)
		b.node.holdsNumbers("target")
		b.finish("expired")
	})
}

func TestShovelWaitsForTheOtherVHost(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		b := tool{node: c.Nodes[0], dir: t.TempDir()}
		must(t, b.node.importFile([]byte(`{"vhosts":[{"name":"far"}],
			"queues":[{"vhost":"far","name":"target","durable":true}],
			"bindings":[{"vhost":"far","source":"amq.fanout","destination":"target","destination_type":"queue","routing_key":""}],
			"parameters":[{"vhost":"/","component":"shovel","name":"s","value":
				{"src-uri":"amqp://","src-queue":"source","dest-uri":"amqp:///far","dest-exchange":"amq.fanout"}}]}`)))
		b.create()
		c.close()

		b.node = serving(t, 2, 1).Nodes[0]
		only := func(vhost string) backup.RestoreOptions {
			return backup.RestoreOptions{Selection: backup.Selection{VHosts: []string{vhost}}}
		}
		r, _ := b.foretold(only("/"))
		says(t, r.Failures, `not in place as the backup has it: queue "target" in vhost "far"`)
		b.restore(only("far"))
		b.restore(only("/"))
		if _, exists := b.node.metadataNow().Parameter("/", "shovel", "s"); !exists {
			t.Error("the shovel is not created")
		}
	})
}

func TestPassedOnMessagesOutliveACrashBeforeTheEnd(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := backUpForwarder(t, "expired")
		b.stopBeforeTheEnd()
		b.node.crash("target")
		b.finish("expired")
	})
}

func TestHeldLettersGoWithTheirRestore(t *testing.T) {
	for _, how := range []backup.IfNotEmpty{backup.Replace, backup.Skip} {
		t.Run(string(how), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := backUpForwarder(t, "expired")
				b.stopAt(snap.StepCount)
				for _, g := range b.node.metadataNow().Globals() {
					if strings.HasPrefix(g.Name, admin.RestoreParameters) {
						must(t, order(b.node, admin.ClearGlobalParameter, admin.ObjectName{Name: g.Name}))
					}
				}
				publish(t, b.node.channel(), "source", 7, 8)
				time.Sleep(30 * time.Second)
				b.node.holdsNumbers("target", 7, 8) // the letters of others do not wait
				b.restore(backup.RestoreOptions{IfNotEmpty: how})
				time.Sleep(5 * time.Second)
				b.node.holdsNumbers("target", 0, 3)
			})
		})
	}
}

func TestAccountTellsWaitingLettersFromDropped(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := backUpForwarder(t, "delayed")
		b.node.putPolicy("closed", "^target$", 0, `{"max-length":1,"overflow":"reject-publish"}`)
		r := b.restore(backup.RestoreOptions{})
		if q := r.Queues[0]; q.PassedOn != 1 || q.Waiting != 2 || q.Dropped > 0 {
			t.Errorf("the account is %+v", q)
		}
		says(t, r.Notes, "keeps 2 due or dead messages until their targets take them")
	})
}

func TestHeldLettersPushNothingOutLater(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := backUpForwarder(t, "expired")
		b.stopAt(snap.StepCount)
		b.node.putPolicy("cap", "^target$", 0, `{"max-length":3}`)
		publish(t, b.node.channel(), "target", 10, 12)
		r, _ := b.foretold(backup.RestoreOptions{})
		says(t, r.Failures, `push out the 2 of queue "target"`)
		b.node.holdsNumbers("target", 10, 12)
		b.finish("expired")
	})
}

func TestExpiredMessagesWaitForTheirDeadLetterPolicy(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		b, ch := tool{node: c.Nodes[0], dir: t.TempDir()}, c.Nodes[0].channel()
		b.node.putPolicy("letters", "^(source|live)$", 0,
			`{"dead-letter-exchange":"","dead-letter-routing-key":"target","max-length":3}`)
		declareQueue(t, ch, "target", nil)
		declareQueue(t, ch, "source", rabbit.Table{"x-message-ttl": 20_000})
		sendTransient(t, ch, "", "source", nil)
		b.create()
		c.close()
		time.Sleep(time.Minute)

		b.node = serving(t, 2, 1).Nodes[0]
		b.node.c.fill(b.node, "live", 4)
		r, _ := b.foretold(backup.RestoreOptions{})
		says(t, r.Failures, `policy "letters"`)
		b.node.purge("live")
		b.finish("expired")
	})
}

func TestRestoreForeseesTheClustersQueueLimit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		b := tool{node: c.Nodes[0], dir: t.TempDir()}
		c.fill(b.node, "a", 2)
		c.fill(b.node, "b", 2)
		b.create()
		c.close()

		b.node = serving(t, 2, 1, func(c *config.Config) { c.Replication.QueueLimit = 1 }).Nodes[0]
		for _, dryRun := range []bool{true, false} {
			r, err := b.tryRestore(t.Context(), backup.RestoreOptions{DryRun: dryRun})
			must(t, err)
			if r.Queues[0].Messages != 2 || r.Queues[1].Unaccounted() != 2 {
				t.Errorf("the account is %+v", r.Queues)
			}
			says(t, r.Losses, "raise cluster_queue_limit")
		}
		b.node.holdsNumbers("a", 0, 2)
	})
}

func TestDryRunKnowsTheRulesOfExistingQueues(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		b := tool{node: c.Nodes[0], dir: t.TempDir()}
		c.fill(b.node, "at once", 3)
		c.fill(b.node, "full", 3)
		b.create()
		c.close()

		b.node = serving(t, 2, 1).Nodes[0]
		ch := b.node.channel()
		declareQueue(t, ch, "at once", rabbit.Table{"x-message-ttl": 0})
		declareQueue(t, ch, "full", rabbit.Table{"x-max-length": 2, "x-overflow": "reject-publish-dlx"})
		var said []string
		r := b.restore(backup.RestoreOptions{DryRun: true, OnObstacle: func(text string) { said = append(said, text) }})
		if r.Queues[0].Dropped != 3 || r.Queues[1].Messages != 3 {
			t.Errorf("the account is %+v", r.Queues)
		}
		says(t, said, "its max-length is 2; it gets all 3 messages")
	})
}

// The messages are not due when the restore ends, so nothing but the end of their hold is written.
func TestHoldDoesNotComeBackAfterARestore(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				source := serving(t, 1, 1)
				ch := source.Nodes[0].channel()
				declareQueue(t, ch, "target", nil)
				must(t, ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
				must(t, ch.QueueBind("target", "", "later", false, nil))
				sendTransient(t, ch, "later", "", rabbit.Table{"x-delay": 60_000})
				b := tool{node: source.Nodes[0], dir: t.TempDir()}
				b.create()
				source.close()

				c := serving(t, 2, nodes)
				tool{node: c.Nodes[0], dir: b.dir}.restore(backup.RestoreOptions{})
				for _, n := range c.Nodes {
					n.PowerOff()
				}
				for _, n := range c.Nodes {
					n.PowerOn()
				}
				time.Sleep(2 * time.Minute)
				c.Nodes[0].holdsNumbers("target", 0, 3)
			})
		})
	}
}
