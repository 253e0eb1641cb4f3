//go:build ci

package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// The master of a queue that Warren mirrors by itself fails while its only mirror is being synchronised. The queue waits for it, and needs no
// operator if it returns without its disk.
func TestStagedOwnQueueWaitsForItsCompleteCopy(t *testing.T) {
	for name, want := range map[string][]string{"with its disk": {"early", "late"}, "empty": {"early"}} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, master, mirror := c.roles()
				must(t, setPolicy(leader, `{"ha-mode":"nodes","ha-sync-mode":"automatic","ha-params":["`+master.Name()+`","`+mirror.Name()+`"]}`))
				declareQueue(t, master.channel(), "q", rabbit.Table{state.ArgMirrored: true})
				leader.seesInSync(1)
				master.store("early")
				must(t, mirror.Stop())
				master.store("late")
				mirror.Start()
				c.logs("this node's copy follows the master")
				master.Kill()
				leader.sees("q", "is down", func(q info.Queue) bool { return q.State == "down" })
				time.Sleep(time.Minute)
				if err := order(leader, admin.ForgetNode, admin.Removal{Name: master.Name()}); err == nil {
					t.Fatal("the last complete copy is forgotten without force")
				}
				if name == "empty" {
					master.empty()
				}
				master.Start()
				leader.seesInSync(1)
				leader.delivers(want...)
			})
		})
	}
}

// The only copy of a delayed exchange's queue goes with its node. No later message is confirmed and dropped.
func TestStagedDelayedExchangeGetsANewQueue(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, gone, _ := c.roles()
		must(t, setPolicy(leader, `{"ha-mode":"exactly","ha-params":1}`))
		must(t, gone.channel().ExchangeDeclare("x", state.DelayedExchange, true, false, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
		c.fill(leader, "q", 0)
		must(t, leader.channel().QueueBind("q", "", "x", false, nil))
		confirms := func(body string) bool {
			m := rabbit.Publishing{Headers: rabbit.Table{"x-delay": 100}, Body: []byte(body)}
			d, err := leader.channel().PublishWithDeferredConfirm("x", "", false, false, m)
			return err == nil && d.Wait()
		}
		must(t, gone.Stop())
		must(t, order(leader, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-queues":1}`}))
		insist(leader, admin.ForgetNode, admin.Removal{Force: true, Name: gone.Name()})
		if confirms("early") {
			t.Error("a message is confirmed while there is no room for the queue")
		}
		must(t, order(leader, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-queues":2}`}))
		c.Eventually(recovery, "a message is confirmed", func() bool { return confirms("late") })
		time.Sleep(time.Second)
		leader.delivers("late")
	})
}

// A crash deletes the last queue of an auto-delete exchange, which has a queue of its own. The exchange works when it is declared again.
func TestStagedOwnQueueGoesWithItsExchangeInACrash(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, gone, _ := c.roles()
		subscribe := func(ch *rabbit.Channel) {
			_, err := ch.QueueDeclare("q", false, false, true, false, nil)
			must(t, err)
			must(t, ch.ExchangeDeclare("x", state.DelayedExchange, true, true, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
			must(t, ch.QueueBind("q", "", "x", false, nil))
		}
		subscribe(gone.channel())
		gone.Kill()
		c.Eventually(recovery, "both queues are gone", func() bool {
			_, queues, err := leader.view()
			return err == nil && len(queues) == 0
		})
		ch := leader.channel()
		subscribe(ch)
		must(t, ch.Publish("x", "", false, false, rabbit.Publishing{Headers: rabbit.Table{"x-delay": 100}}))
		time.Sleep(time.Second)
		if _, ok, err := ch.Get("q", true); !ok {
			t.Errorf("the delayed message has not arrived: %v", err)
		}
	})
}

func TestStagedDelayedMessagesOutlastAForgottenQueue(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, gone, _ := c.roles()
		c.fill(gone, "q", 0)
		ch := leader.channel()
		must(t, ch.ExchangeDeclare("x", state.DelayedExchange, true, true, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
		must(t, ch.QueueBind("q", "", "x", false, nil))
		must(t, ch.Publish("x", "", false, false, rabbit.Publishing{Headers: rabbit.Table{"x-delay": 30_000}, Body: []byte("kept")}))
		must(t, gone.Stop())
		insist(leader, admin.ForgetNode, admin.Removal{Name: gone.Name()})
		c.fill(leader, "q", 0)
		must(t, ch.QueueBind("q", "", "x", false, nil))
		time.Sleep(time.Minute)
		leader.delivers("kept")
	})
}
