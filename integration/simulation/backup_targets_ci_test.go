//go:build ci

package simulation

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/info"
	snap "warren/dataplane/mirror/snapshot"
)

// What becomes of restored definitions, and of messages that were passed on, before a restore ends.

// afterLoss backs up what prepare makes, and returns a tool at a new cluster, a minute later.
func afterLoss(t *testing.T, prepare func(*Node, *rabbit.Channel)) tool {
	c := serving(t, 1, 1)
	b := tool{node: c.Nodes[0], dir: t.TempDir()}
	prepare(b.node, b.node.channel())
	b.create()
	c.close()
	time.Sleep(time.Minute)
	b.node = serving(t, 2, 1).Nodes[0]
	return b
}

func TestRestoredQueuesExpireOnlyAfterTheRestore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := afterLoss(t, func(n *Node, ch *rabbit.Channel) {
			n.c.fill(n, "q", 3)
			n.putPolicy("brief", "^policy$", 0, `{"expires":20000}`)
			declareQueue(t, ch, "policy", nil)
			declareQueue(t, ch, "argument", rabbit.Table{"x-expires": 20_000})
		})
		exist := func(when string, want bool, names ...string) {
			for _, name := range names {
				if _, exists := b.node.metadataNow().Queue("/", name); exists != want {
					t.Fatalf("%s, queue %s exists: %v", when, name, exists)
				}
			}
		}
		b.stopAt(snap.StepCount)
		declareQueue(t, b.node.channel(), "foreign", rabbit.Table{"x-expires": 20_000})
		b.node.crash("q")
		time.Sleep(time.Minute)
		exist("during the restore", true, "policy", "argument")
		exist("during the restore", false, "foreign")
		b.restore(backup.RestoreOptions{})
		time.Sleep(19 * time.Second)
		exist("just before their time", true, "policy", "argument")
		time.Sleep(7 * time.Second)
		exist("after their time", false, "policy", "argument")
	})
}

func TestRestoreNamesDefinitionsThatHaveGoneAgain(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := afterLoss(t, func(n *Node, ch *rabbit.Channel) {
			n.c.fill(n, "q", 3)
			must(t, ch.ExchangeDeclare("x", "fanout", true, true, false, false, nil))
			must(t, ch.QueueBind("q", "", "x", false, nil))
		})
		b.before = nth(1, stepIs(snap.StepCount), func(snap.RestoreRequest) {
			must(t, b.node.channel().QueueUnbind("q", "", "x", nil))
		})
		r, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
		must(t, err)
		says(t, r.Failures, `exchange "x" in vhost "/" was restored and has gone again`)
		b.restore(backup.RestoreOptions{})
		if _, exists := b.node.metadataNow().Exchange("/", "x"); !exists {
			t.Error("the repeat has not created the exchange")
		}
		b.node.holdsNumbers("q", 0, 3)
	})
}

// withTarget has three delayed messages, which are due at the restore, and a target with so many of its own.
func withTarget(t *testing.T, args rabbit.Table, own int) tool {
	return afterLoss(t, func(n *Node, ch *rabbit.Channel) {
		declareQueue(t, ch, "target", args)
		publish(t, ch, "target", 10, 10+own)
		must(t, ch.QueueBind("target", "", "amq.fanout", false, nil))
		forwarders["delayed"](t, n, ch)
	})
}

func TestRestoreOverflowsNoTarget(t *testing.T) {
	for _, overflow := range []string{"drop-head", "reject-publish"} {
		t.Run(overflow, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := afterLoss(t, func(_ *Node, ch *rabbit.Channel) {
					declareDelayed(t, ch, overflow)
					publish(t, ch, "work", 0, 2)
					publish(t, ch, "wait", 2, 20)
				})
				if r, said := b.foretold(backup.RestoreOptions{}); len(r.Overflows)+len(r.Losses)+len(r.Targets) > 0 {
					t.Errorf("the result is %+v, after %q", r, said)
				}
				time.Sleep(2 * time.Minute)
				b.node.holdsNumbers("work", 0, 20)
			})
		})
	}
}

func TestRestoreOverflowsNoTargetOfDelayedMessages(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := withTarget(t, rabbit.Table{"x-max-length": 1}, 0).restore(backup.RestoreOptions{})
		if r.Queues[0].PassedOn != 3 || len(r.Targets) > 0 {
			t.Errorf("the result is %+v", r)
		}
	})
}

func TestAccountHasWhatTargetsDrop(t *testing.T) {
	for name, c := range map[string]struct {
		args    rabbit.Table
		own     int
		dropped uint64
	}{
		"length":     {rabbit.Table{"x-max-length": 1}, 0, 2},
		"pushed out": {rabbit.Table{"x-max-length": 2}, 2, 3},
		"ttl":        {rabbit.Table{"x-message-ttl": 0}, 0, 3},
		"no route":   {rabbit.Table{"x-max-length": 1, "x-dead-letter-exchange": "amq.direct"}, 0, 2},
		"stream":     {rabbit.Table{"x-max-length-bytes": 1, "x-queue-type": "stream"}, 0, 2},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				r, said := withTarget(t, c.args, c.own).foretold(backup.RestoreOptions{AllowOverflow: name != "stream"})
				says(t, said, "can reach it all at once")
				if len(r.Targets) != 1 || !r.Targets[0].Known || r.Targets[0].Dropped != c.dropped {
					t.Errorf("the targets are %+v, want %d dropped", r.Targets, c.dropped)
				}
				if name == "stream" { // the others take the messages beyond their limits unless the operator accepts the loss
					says(t, r.Overflows, fmt.Sprintf("has dropped %d messages at its length limit", c.dropped))
				} else if len(r.Overflows) > 0 {
					t.Errorf("a loss that was accepted counts as %q", r.Overflows)
				}
			})
		})
	}
}

func TestRepeatDoesNotVouchForTargets(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := withTarget(t, rabbit.Table{"x-max-length": 1}, 0)
		b.stopBeforeTheEnd()
		if r := b.restore(backup.RestoreOptions{}); len(r.Targets) != 1 || r.Targets[0].Known {
			t.Errorf("the targets are %+v, want one that is not known", r.Targets)
		}
	})
}

func TestRehearsalCountsWhatTargetsDrop(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := withTarget(t, rabbit.Table{"x-max-length-bytes": 1, "x-queue-type": "stream"}, 0)
		dir, err := archive.Open(b.dir)
		must(t, err)
		defer dir.Close()
		var said []string
		r, err := backup.Rehearse(t.Context(), dir, backup.RehearseOptions{
			Start: func(context.Context, *archive.Backup) (backup.Dial, error) { return b.dial, nil },
			Warn:  func(text string) { said = append(said, text) },
		})
		must(t, err)
		says(t, said, `queue "target" in vhost "/" has max-length-bytes 1`)
		says(t, r.Overflows, "has dropped 2 messages at its length limit")
		if len(r.Targets) != 1 || r.Targets[0].Dropped != 2 {
			t.Errorf("the targets are %+v, want 2 dropped", r.Targets)
		}
	})
}

func TestExpiredMessagesInADryRunAndInACopy(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := afterLoss(t, func(_ *Node, ch *rabbit.Channel) {
			declareQueue(t, ch, "jobs", nil)
			declareQueue(t, ch, "retry", lettersTo("jobs"))
			d, err := ch.PublishWithDeferredConfirm("", "retry", false, false, rabbit.Publishing{Expiration: "20000"})
			must(t, err)
			if !d.Wait() {
				t.Fatal("the message was nacked")
			}
		})
		if q := b.restore(backup.RestoreOptions{DryRun: true}).Queues[0]; q.Waiting != 1 {
			t.Errorf("the dry run's account is %+v", q)
		}
		declareQueue(t, b.node.channel(), "jobs", nil)
		aside := backup.Selection{Queue: "retry", ToQueue: "look"}
		for _, dryRun := range []bool{true, false} {
			r, err := b.tryRestore(t.Context(), backup.RestoreOptions{Selection: aside, DryRun: dryRun})
			must(t, err)
			says(t, r.Losses, "all 1 messages have expired since the backup; --reset-expiry")
		}
		if q := b.restore(backup.RestoreOptions{Selection: aside, ResetExpiry: true}).Queues[0]; q.Messages != 1 {
			t.Errorf("the copy's account is %+v", q)
		}
		b.node.holdsNumbers("jobs")
	})
}

func TestAccountOfAStreamAgreesWithItsWarning(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := afterLoss(t, func(_ *Node, ch *rabbit.Channel) {
			declareQueue(t, ch, "log", rabbit.Table{"x-queue-type": "stream", "x-max-age": "30s"})
			publish(t, ch, "log", 0, 3)
		})
		if q := b.restore(backup.RestoreOptions{}).Queues[0]; q.Messages != 1 || q.Dropped != 2 {
			t.Errorf("the account is %+v", q)
		}
	})
}

func TestRestoreNamesUsersThatTheBackupLacks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := afterLoss(t, func(*Node, *rabbit.Channel) {})
		must(t, b.node.importFile([]byte(`{"users":[{"name":"gone","password":"old","tags":["administrator"]}]}`)))
		says(t, b.restore(backup.RestoreOptions{}).Notes, `the user "gone" with the tags ["administrator"]`)
	})
}

// A purge after the shovels have started sends the restore round again, and the shovel has a new queue by then.
func TestShovelThatHasReplacedItsQueueIsNoGap(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := backUpLagging(t, "JSON", exchangeShovel, "q")
		purged := false
		b.before = func(_ string, args any) {
			if concludes(args) && !purged {
				purged = true
				time.Sleep(5 * time.Second)
				b.node.purge("q")
			}
		}
		says(t, b.restore(backup.RestoreOptions{}).Notes, "restored anew")
	})
}

func TestAccountHasWhatTargetsRefuse(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := afterLoss(t, func(n *Node, ch *rabbit.Channel) {
			declareQueue(t, ch, "full", rabbit.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
			declareQueue(t, ch, "roomy", nil)
			must(t, ch.QueueBind("full", "", "amq.fanout", false, nil))
			must(t, ch.QueueBind("roomy", "", "amq.fanout", false, nil))
			forwarders["expired"](t, n, ch)
		})
		r, said := b.foretold(backup.RestoreOptions{AllowOverflow: true})
		says(t, said, "reject-publish at max-length 1")
		if len(r.Targets) != 1 || r.Targets[0].Refused != 2 {
			t.Errorf("the targets are %+v, want 2 refused", r.Targets)
		}
	})
}

// The cluster has confirmed delayed messages that are not due yet, and whose queue is still empty.
func TestRestoredPolicyDropsNoWaitingMessage(t *testing.T) {
	for pattern, want := range map[string]string{"^q$": "its max-length may drop", "^amq.fanout$": "end the route for the unroutable messages"} {
		t.Run(want, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := afterLoss(t, func(n *Node, _ *rabbit.Channel) {
					n.putPolicy("restored", pattern, 9, `{"max-length":1,"federation-upstream-set":"all"}`)
				})
				ch := b.node.channel()
				declareQueue(t, ch, "q", nil)
				must(t, ch.ExchangeDeclare("rest", "fanout", true, false, false, false, nil))
				must(t, ch.QueueBind("q", "", "rest", false, nil))
				b.node.putPolicy("own", "^amq.fanout$", 0, `{"alternate-exchange":"rest"}`)
				forwarders["delayed"](t, b.node, ch)
				r, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
				must(t, err)
				says(t, r.Losses, want)
				time.Sleep(time.Minute)
				if q, err := ch.QueueDeclarePassive("q", true, false, false, false, nil); err != nil || q.Messages != 3 {
					t.Errorf("%s: %d of 3 messages have arrived (%v)", pattern, q.Messages, err)
				}
			})
		})
	}
}

func TestABackupNamesAnUnfinishedRestore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := afterLoss(t, func(n *Node, _ *rabbit.Channel) { n.c.fill(n, "q", 3) })
		b.stopAt(snap.StepCount)
		says(t, tool{node: b.node, dir: t.TempDir()}.create().Notes, "into this cluster is not finished")
	})
}

func TestRestoredPolicyDropsNoWaitingDeadLetter(t *testing.T) {
	for pattern, want := range map[string]string{"^source$": "end the route for the dead letters", "^amq.direct$": "end the route for the unroutable messages"} {
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			n, away, _ := c.roles()
			n.putPolicy("restored", pattern, 9, `{"max-length":100,"federation-upstream-set":"all"}`)
			b := tool{node: n, dir: t.TempDir()}
			b.create()
			must(t, order(n, admin.ClearPolicy, admin.ObjectName{VHost: "/", Name: "restored"}))
			n.putPolicy("own", "^(source|amq.direct)$", 0, `{"dead-letter-exchange":"amq.direct","alternate-exchange":"amq.fanout"}`)
			ch := n.channel()
			declareQueue(t, away.channel(), "q", nil)
			must(t, ch.QueueBind("q", "", "amq.fanout", false, nil))
			declareQueue(t, ch, "source", nil)
			must(t, away.Stop())
			must(t, ch.Publish("", "source", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Expiration: "1"}))
			n.holdsLetters("source", 1)
			r, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
			must(t, err)
			says(t, r.Losses, want)
			away.Start()
			n.holdsLetters("source", 0)
			if got := len(n.takeAll("q")); got != 1 {
				t.Errorf("%d dead letters have arrived", got)
			}
		})
	}
}

func (n *Node) holdsLetters(queue string, letters uint64) {
	n.c.t.Helper()
	n.c.Eventually(mending, fmt.Sprint(letters, " dead letters wait"), func() bool {
		var all []info.Queue
		err := n.Ask(func(ctx context.Context, a admin.Node) (err error) {
			all, err = admin.DescribeQueues.All(ctx, a, []admin.QueueName{{VHost: "/", Name: queue}})
			return err
		})
		return err == nil && all[0].Known && all[0].MessagesDLX == letters
	})
}

func TestRestoredRejectionsCountTowardsTheirTargetsLimit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := afterLoss(t, func(n *Node, ch *rabbit.Channel) {
			declareQueue(t, ch, "source", rabbit.Table{
				"x-queue-type": "quorum", "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once", "x-dead-letter-exchange": "amq.fanout",
			})
			sendTransient(t, ch, "", "source", nil)
			for range 3 {
				d, _, err := ch.Get("source", false)
				must(t, err)
				must(t, d.Reject(false))
			}
			n.holdsLetters("source", 3)
			time.Sleep(10 * time.Second) // no figure shows when the queue has stored them as dead
		})
		b.meetsLiveTarget(t, 5)
		r, err := b.tryRestore(t.Context(), backup.RestoreOptions{AllowOverflow: true})
		must(t, err)
		if len(r.Queues) != 1 || r.Queues[0].PassedOn != 3 || len(r.Targets) != 1 || r.Targets[0].Dropped != 1 {
			t.Errorf("the account is %+v, %+v", r.Queues, r.Targets)
		}
	})
}

func TestRestoredMessagesCountOnceForEachWay(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := afterLoss(t, func(_ *Node, ch *rabbit.Channel) {
			declareQueue(t, ch, "source", rabbit.Table{"x-dead-letter-exchange": "amq.topic", "x-message-ttl": 20_000})
			for _, name := range []string{"a", "b"} {
				declareQueue(t, ch, name, rabbit.Table{"x-dead-letter-exchange": "amq.fanout", "x-message-ttl": 10})
				must(t, ch.QueueBind(name, "#", "amq.topic", false, nil))
			}
			sendTransient(t, ch, "", "source", nil)
		})
		b.meetsLiveTarget(t, 8)
	})
}

// meetsLiveTarget gives amq.fanout a limited queue with three messages, for which a restore must hold something back.
func (b tool) meetsLiveTarget(t *testing.T, limit int) {
	ch := b.node.channel()
	declareQueue(t, ch, "live", rabbit.Table{"x-max-length": limit})
	must(t, ch.QueueBind("live", "", "amq.fanout", false, nil))
	sendThree(t, ch, "amq.fanout", nil)
	r, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
	must(t, err)
	says(t, r.Losses, "can move on and push out the 3")
}

func TestRestoredPolicySparesTheTargetOfMessagesThatWillExpire(t *testing.T) {
	for definition, want := range map[string]string{
		`{"max-length":1,"overflow":"reject-publish","dead-letter-exchange":"amq.topic"}`: "its max-length may drop",
		`{"ha-mode":"all"}`: "change the dead-lettering",
	} {
		synctest.Test(t, func(t *testing.T) {
			b := afterLoss(t, func(n *Node, _ *rabbit.Channel) { n.putPolicy("restored", "^q$", 9, definition) })
			ch := b.node.channel()
			declareQueue(t, ch, "q", nil)
			must(t, ch.QueueBind("q", "", "amq.fanout", false, nil))
			b.node.putPolicy("own", "^q$", 0, `{"dead-letter-exchange":"amq.topic"}`)
			forwarders["expired"](t, b.node, ch)
			r, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
			must(t, err)
			says(t, r.Losses, want)
		})
	}
}
