//go:build ci

package simulation

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// After bind-ok, no node confirms a message without its way to the queue, however long it has been cut off.
func TestStagedNewRouteIsKnownToAllThatServe(t *testing.T) {
	for _, ms := range []time.Duration{0, 1200, 2900, 3300} {
		for _, lasts := range []time.Duration{2300 * time.Millisecond, 10 * time.Second} {
			t.Run(fmt.Sprint(ms*time.Millisecond, " of ", lasts), func(t *testing.T) {
				stageOn(t, 3, func(t *testing.T, c *Cluster) {
					leader, behind, _ := c.roles()
					leader.c.fill(leader, "q", 0)
					binder, publisher := leader.channel(), behind.channel()
					time.AfterFunc(lasts, c.cut(behind.touches))
					time.Sleep(ms * time.Millisecond)
					must(t, binder.QueueBind("q", "new", "amq.direct", false, nil))
					d, err := publisher.PublishWithDeferredConfirm("amq.direct", "new", false, false, rabbit.Publishing{})
					confirmed := err == nil && d.Wait()
					time.Sleep(lasts)
					if _, got, err := binder.Get("q", true); err != nil || confirmed && !got {
						t.Errorf("the confirmed message is not in the queue: %v", err)
					}
				})
			})
		}
	}
}

// A call that waits for the leader when its node is declared down ends like the node's other connections.
func TestStagedCallOfANodeThatIsDeclaredDown(t *testing.T) {
	for ms := time.Duration(2000); ms <= 4000; ms += 100 {
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			_, behind, _ := c.roles()
			ch := behind.channel()
			time.AfterFunc(ms*time.Millisecond, c.cut(func(from, to string) bool { return from == behind.Machine.Name }))
			for i, end := 0, time.Now().Add(6*time.Second); time.Now().Before(end); i++ {
				time.Sleep(50 * time.Millisecond)
				_, err := ch.QueueDeclare(fmt.Sprint("q", i), true, false, false, false, nil)
				var e *rabbit.Error
				if errors.As(err, &e) && e.Code == rabbit.InternalError {
					t.Fatalf("after a cut of %d ms: %v", ms, e)
				}
			}
		})
	}
}

// routes publishes through a node, and fails the test if that confirms a message which does not reach the queue q.
func (n *Node) routes(publisher *rabbit.Channel, exchange, key string, reader *Node) {
	n.c.t.Helper()
	d, err := publisher.PublishWithDeferredConfirm(exchange, key, false, false, rabbit.Publishing{})
	confirmed := err == nil && d.Wait()
	time.Sleep(15 * time.Second)
	if _, got, err := reader.channel().Get("q", true); err != nil || confirmed && !got {
		n.c.t.Errorf("the message that %s has confirmed is not in the queue: %v", n.Name(), err)
	}
}

func TestStagedPausedNodeCatchesUpBeforeItServes(t *testing.T) {
	for lasts := 5 * time.Second; lasts < 9*time.Second; lasts += 1300 * time.Millisecond {
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			leader, behind, _ := c.roles()
			c.fill(leader, "q", 0)
			mend := c.cut(behind.touches)
			time.Sleep(lasts)
			must(t, leader.channel().QueueBind("q", "new", "amq.direct", false, nil))
			time.AfterFunc(3*time.Second, behind.disk.hang()) // so it applies its log late
			mend()
			for ; ; time.Sleep(time.Millisecond) { // at the first moment at which it serves
				if conn, err := behind.Dial(); err == nil {
					if ch, err := conn.Channel(); err == nil && ch.Confirm(false) == nil {
						behind.routes(ch, "amq.direct", "new", leader)
						return
					}
				}
			}
		})
	}
}

// A client that finds what another one is still declaring may rely on it at every node.
func TestStagedRepeatedDeclarationWaitsLikeTheFirst(t *testing.T) {
	for name, repeat := range map[string]func(*rabbit.Channel) (rabbit.Queue, error){
		"passive": func(ch *rabbit.Channel) (rabbit.Queue, error) {
			return ch.QueueDeclarePassive("q", true, false, false, false, nil)
		},
		"repeated": func(ch *rabbit.Channel) (rabbit.Queue, error) {
			return ch.QueueDeclare("q", true, false, false, false, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, behind, _ := c.roles()
				first, second, publisher := leader.channel(), leader.channel(), behind.channel()
				time.AfterFunc(2500*time.Millisecond, c.cut(behind.touches))
				must(t, func() error { _, err := first.QueueDeclare("q", true, false, false, true, nil); return err }())
				time.Sleep(100 * time.Millisecond)
				_, err := repeat(second)
				must(t, err)
				behind.routes(publisher, "", "q", leader)
			})
		})
	}
}

// The only copy of a queue is on a node that is cut off. Its message expires after the others have bound a queue to its dead letter exchange.
func TestStagedCutOffMasterDropsNoLetterByOldBindings(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, behind, _ := c.roles()
		c.fill(leader, "q", 0)
		ch := behind.channel()
		declareQueue(t, ch, "source", rabbit.Table{"x-message-ttl": 15_000, "x-dead-letter-exchange": "amq.fanout"})
		publish(t, ch, "source", 0, 1)
		mend := c.cut(behind.touches)
		must(t, leader.channel().QueueBind("q", "", "amq.fanout", false, nil))
		time.Sleep(20 * time.Second)
		mend()
		time.Sleep(time.Minute)
		leader.delivers("0")
	})
}

// A firewall keeps the leader from opening connections to one node, whose own connections work.
func TestStagedNodeThatGetsNoMetadataStopsServing(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		starved := c.Nodes[0] // it opens its links itself
		c.roles()
		must(t, starved.Stop())
		starved.Start()
		leader, third, b := c.roles()
		if third == starved {
			third = b
		}
		c.fill(third, "q", 0)
		blocked := func(from, to string) bool { return from == leader.Machine.Name && to == starved.Machine.Name }
		mend := c.paths(blocked, func(p *Path, on bool) { p.RefuseNew = on })
		c.paths(blocked, refusing)()
		time.Sleep(5 * time.Second)
		publisher := starved.channel()
		must(t, third.channel().QueueBind("q", "new", "amq.direct", false, nil))
		starved.routes(publisher, "amq.direct", "new", third)
		if found := third.findings(); !slices.Contains(found, "node_paused") && !slices.Contains(found, "node_down") {
			t.Errorf("the findings are %v", found)
		}
		mend()
		c.reportedHealthy()
	})
}

// Two bindings differ only in the width of a number, as after an import and a client's own declaration.
func TestStagedTwinBindingOutlastsTheOther(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		must(t, n.Connect().Close())
		ch := n.channel()
		declareQueue(t, ch, "q", nil)
		for _, exchange := range []string{"amq.direct", "amq.fanout", "amq.topic", "amq.match"} {
			for _, twins := range [][2]any{
				{int32(1), int64(1)}, {[]any{int32(1)}, []any{int64(1)}}, {rabbit.Table{"a": int16(1)}, rabbit.Table{"a": int64(1)}},
			} {
				kept, removed := rabbit.Table{"x-note": twins[0]}, rabbit.Table{"x-note": twins[1]}
				must(t, ch.QueueBind("q", "k", exchange, false, kept))
				must(t, ch.QueueBind("q", "k", exchange, false, removed))
				must(t, ch.QueueUnbind("q", "k", exchange, removed))
				sendTransient(t, ch, exchange, "k", nil)
				must(t, ch.QueueUnbind("q", "k", exchange, kept))
				sendTransient(t, ch, exchange, "k", nil)
				if got := n.takeAll("q"); len(got) != 3 {
					t.Errorf("%s, %#v: the queue has %d messages, want the first 3", exchange, twins, len(got))
				}
			}
		}
	})
}

// The target is full, and its own dead letters go nowhere.
func TestStagedKeptLettersWaitForATargetThatDeadLetters(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, here, there := c.roles()
		declareQueue(t, there.channel(), "full", rabbit.Table{"x-max-length": 1, "x-overflow": "reject-publish-dlx", "x-dead-letter-exchange": "nowhere"})
		ch := here.channel()
		declareQueue(t, ch, "source", rabbit.Table{
			"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish", "x-message-ttl": 0,
			"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "full",
		})
		must(t, ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
		must(t, ch.QueueBind("full", "", "later", false, nil))
		sendTransient(t, ch, "", "source", nil)
		sendTransient(t, ch, "later", "", rabbit.Table{"x-delay": 100})
		time.Sleep(10 * time.Second)
		got := 0
		c.Eventually(3*time.Minute, "all six messages arrive", func() bool {
			got += len(there.takeAll("full"))
			return got == 6
		})
	})
}

// A consumer rejects its messages and deletes its queue, while the master of their target is silent for a moment or for good.
func TestStagedDeletionWaitsForASilentTarget(t *testing.T) {
	for _, lasts := range []time.Duration{1800 * time.Millisecond, 20 * time.Second} {
		t.Run(lasts.String(), func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, silent, _ := c.roles()
				declareQueue(t, silent.channel(), "target", rabbit.Table{"x-queue-type": "quorum", "x-queue-leader-locator": "client-local"})
				ch := leader.channel()
				_, err := ch.QueueDeclare("source", false, false, true, false, rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target"})
				must(t, err)
				sendTransient(t, ch, "", "source", nil)
				for range 3 {
					_, _, err = ch.Get("source", false)
					must(t, err)
				}
				time.Sleep(5 * time.Second)
				time.AfterFunc(lasts, c.paths(silent.touches, func(p *Path, on bool) { p.Held = on })) // after a cut, TCP would add a random pause
				must(t, ch.Nack(0, true, false))
				_, err = ch.QueueDelete("source", false, false, false)
				must(t, err)
				time.Sleep(time.Minute)
				if got := leader.takeAll("target"); len(got) != 3 {
					t.Errorf("%d of 3 dead letters have arrived", len(got))
				}
			})
		})
	}
}

// The target has refused an older letter, so new ones wait in its line although it has room again.
func TestStagedDeletionWaitsForATargetThatHasRefused(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		must(t, n.Connect().Close())
		ch := n.channel()
		declareQueue(t, ch, "target", rabbit.Table{"x-max-length-bytes": 100, "x-overflow": "reject-publish"})
		declareQueue(t, ch, "source", rabbit.Table{
			"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish", "x-message-ttl": 0,
			"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target",
		})
		must(t, ch.Publish("", "source", false, false, rabbit.Publishing{Body: make([]byte, 1000)}))
		time.Sleep(10 * time.Second)
		if _, err := n.channel().QueueDelete("source", false, true, false); err == nil {
			t.Fatal("a queue with a dead letter counts as empty")
		}
		time.Sleep(10 * time.Second)
		sendTransient(t, ch, "", "source", nil)
		_, err := ch.QueueDelete("source", false, false, false)
		must(t, err)
		if got := n.takeAll("target"); len(got) != 3 {
			t.Errorf("%d of 3 dead letters have arrived", len(got))
		}
	})
}

// The last consumer of an auto-delete queue leaves while a dead letter waits for a target that is down, and a successor declares the queue.
func TestStagedSuccessorDoesNotGetAQueueThatIsAboutToGo(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, away, third := c.roles()
		declareQueue(t, away.channel(), "alone", nil)
		declare := func(ch *rabbit.Channel) {
			_, err := ch.QueueDeclare("q", true, true, false, false, rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "alone"})
			must(t, err)
		}
		first, successor := leader.channel(), third.channel()
		declare(first)
		must(t, first.Qos(1, 0, false))
		_, err := first.Consume("q", "", false, false, false, false, nil)
		must(t, err)
		leader.store("held, so that the next one expires")

		must(t, away.Stop())
		must(t, first.Publish("", "q", false, false, rabbit.Publishing{Expiration: "1"}))
		time.Sleep(100 * time.Millisecond)
		time.AfterFunc(0, func() { _ = first.Close() })
		time.Sleep(1500 * time.Millisecond)
		began := time.Now()
		declare(successor)
		if time.Since(began) > time.Second {
			t.Errorf("the declaration has waited for %v", time.Since(began))
		}
		leader.store("new")
		time.Sleep(20 * time.Second)
		leader.delivers("new")
	})
}

// The same with a target that is silent, for which the deletion waits.
func TestStagedSuccessorWaitsForAQueueThatIsAboutToGo(t *testing.T) {
	for how, leave := range map[string]func(*rabbit.Channel) error{
		"close": (*rabbit.Channel).Close, "cancel": func(ch *rabbit.Channel) error { return ch.Cancel("first", false) },
	} {
		t.Run(how, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, slow, third := c.roles()
				declareQueue(t, slow.channel(), "alone", nil)
				declare := func(ch *rabbit.Channel) {
					_, err := ch.QueueDeclare("q", true, true, false, false, rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "alone"})
					must(t, err)
				}
				first, successor := leader.channel(), third.channel()
				declare(first)
				deliveries, err := first.Consume("q", "first", false, false, false, false, nil)
				must(t, err)
				leader.store("rejected")
				time.Sleep(time.Second)

				time.AfterFunc(3*time.Second, slow.disk.hang())
				must(t, (<-deliveries).Reject(false))
				time.AfterFunc(0, func() { _ = leave(first) })
				time.Sleep(1500 * time.Millisecond)
				declare(successor)
				leader.store("new")
				time.Sleep(20 * time.Second)
				leader.delivers("new")
			})
		})
	}
}

// As during an upgrade, the link takes no detour.
func TestStagedBindingPassesABrokenLink(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, here, there := c.roles()
		c.fill(leader, "q", 0)
		binder, publisher := here.channel(), there.channel()
		c.cutBetween(here, there)
		time.Sleep(10 * time.Second)
		for i := range 5 {
			began, key := time.Now(), fmt.Sprint(i)
			must(t, binder.QueueBind("q", key, "amq.direct", false, nil))
			if time.Since(began) > 2*time.Second {
				t.Errorf("a binding has taken %v", time.Since(began))
			}
			there.routes(publisher, "amq.direct", key, leader)
		}
	})
}
