package broker

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

const waitingQueue = "amq.delayed.later"

func (c *client) declareDelayed() *client {
	c.t.Helper()
	must.Succeed(c.t, c.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, rabbit.Table{"x-delayed-type": "direct"}))
	return c
}

// delay publishes transient, mandatory messages that are due in 20 seconds.
func (c *client) delay(key string, bodies ...string) {
	c.t.Helper()
	for _, body := range bodies {
		confirm, err := c.PublishWithDeferredConfirm("later", key, true, false, rabbit.Publishing{
			Body: []byte(body), DeliveryMode: rabbit.Transient, Headers: rabbit.Table{"x-delay": 20_000},
		})
		must.Succeed(c.t, err)
		acked(c.t, confirm)
	}
}

func TestEndsOfDelayedMessages(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", nil)
		returned := c.NotifyReturn(make(chan rabbit.Return, 9))
		setUp := func() { must.Succeed(t, c.declareDelayed().QueueBind("q", "k", "later", false, nil)) }
		setUp()
		c.delay("k", "deleted")
		must.Succeed(t, c.ExchangeDelete("later", false, false))
		setUp()
		c.delay("k", "purged")
		if count, err := c.QueuePurge(waitingQueue, false); count != 1 || err != nil {
			t.Errorf("purged %d messages: %v", count, err)
		}
		c.delay("nobody", "unroutable")
		c.delay("k", "kept")

		readsNothing(t, c.consume(waitingQueue))
		c.empties(waitingQueue)
		if _, err := n[0].client().QueueDelete(waitingQueue, false, false, false); err == nil {
			t.Error("the queue was deleted without its exchange")
		}

		time.Sleep(21 * time.Second)
		c.empties("q", "kept")
		if q, err := c.QueueDeclarePassive(waitingQueue, true, false, false, false, nil); err != nil || q.Messages > 0 || len(returned) > 0 {
			t.Errorf("%d messages wait and %d were returned, want none: %v", q.Messages, len(returned), err)
		}
	})
}

func TestHistoryKeepsTwentyMessagesUntilTheyExpire(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("early", nil).declare("late", nil)
		must.Succeed(t, c.ExchangeDeclare("h", "x-recent-history", true, false, false, false, nil))
		for _, body := range numbered(25) {
			must.Succeed(t, c.Publish("h", "", false, false, rabbit.Publishing{Body: []byte(body), Expiration: "5000"}))
		}
		must.Succeed(t, c.QueueBind("early", "", "h", false, nil))
		c.empties("early", numbered(25)[5:]...)
		time.Sleep(6 * time.Second)
		must.Succeed(t, c.QueueBind("late", "", "h", false, nil))
		c.empties("late")
	})
}

func TestConsumerOfDelayedMessagesIsReported(t *testing.T) {
	onLoggedNode(t, "", func(t *testing.T, n *member, log *recordedLog) {
		n.client().declareDelayed().consume(waitingQueue)
		if got := log.count("consumer has no effect"); got != 1 {
			t.Errorf("the log warns %d times", got)
		}
	})
}

func TestBindFailsWhileItsQueueCannotTakeTheHistory(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].policy("^strict", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":3}`)
		c := n[0].client().declare("strict", nil).declare("full", rabbit.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
		must.Succeed(t, c.ExchangeDeclare("h", "x-recent-history", true, false, false, false, nil))
		for _, body := range numbered(3) {
			must.Succeed(t, c.Publish("h", "", false, false, rabbit.Publishing{Body: []byte(body)}))
		}
		n[0].awaitMirrors("strict", 2)
		stopAll(n[2])
		must.Succeed(t, c.QueueBind("full", "", "h", false, nil))
		fails(t, c.QueueBind("strict", "", "h", false, nil), "bind again: queue 'strict' has too few synchronised copies")
		startAll(n[2])
		n[0].awaitMirrors("strict", 2)
		c = n[0].client()
		must.Succeed(t, c.QueueBind("strict", "", "h", false, nil))
		c.empties("strict", numbered(3)...)
	})
}

func TestHistoryIsNoTargetForAKeptLetter(t *testing.T) {
	for _, hadFullTarget := range []bool{false, true} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			c := n[0].client().declare("late", nil).declare("full", roomForOne).declare("q", quorumArgs(rabbit.Table{
				"x-message-ttl": 1, "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once", "x-dead-letter-exchange": "x",
			}))
			must.Succeed(t, c.ExchangeDeclare("x", "fanout", true, false, false, false, nil))
			must.Succeed(t, c.ExchangeDeclare("h", "x-recent-history", true, false, false, false, nil))
			must.Succeed(t, c.ExchangeBind("h", "", "x", false, nil))
			c.publish("full", "in the way")
			if hadFullTarget {
				must.Succeed(t, c.QueueBind("full", "", "x", false, nil))
			}
			c.publish("q", "letter")
			time.Sleep(10 * time.Second)
			_, err := c.QueueDelete("full", false, false, false)
			must.Succeed(t, err)
			time.Sleep(time.Minute)
			must.Succeed(t, c.QueueBind("late", "", "x", false, nil))
			c.empties("late", "letter")
		})
	}
}
