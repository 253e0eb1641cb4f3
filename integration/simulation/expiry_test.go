package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// Dead letters that wait for their target go with a queue that expires, but not unseen.
func TestStagedQueueExpiresWithDeadLetters(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		ch := n.channel()
		_, err := ch.QueueDeclare("q", true, false, false, false, rabbit.Table{
			"x-queue-type": "quorum", "x-expires": 2000, "x-message-ttl": 1, "x-overflow": "reject-publish",
			"x-dead-letter-strategy": "at-least-once", "x-dead-letter-exchange": "missing",
		})
		must(t, err)
		n.store("one", "two")
		c.logs("has expired, and its messages are deleted with it.* messages=2 .*list_deleted")
	})
}

// No client can use a queue while the cluster lacks its majority.
func TestStagedQueueDoesNotExpireForAPause(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		declareQueue(t, n.channel(), "q", rabbit.Table{"x-expires": 30_000})
		n.store("one")
		for _, other := range c.Nodes[1:] {
			other.Kill()
		}
		time.Sleep(time.Minute)
		for _, other := range c.Nodes[1:] {
			other.Start()
		}
		must(t, n.Connect().Close())
		time.Sleep(10 * time.Second)
		n.delivers("one")
	})
}

func TestStagedQueueDoesNotExpireWhileItsDeclarationWaits(t *testing.T) {
	inThree(t, usual, `{"max-length":10}`, func(t *testing.T, c *Cluster, _, master, other *Node) {
		args, near, far := rabbit.Table{"x-expires": 1000}, master.channel(), other.channel()
		declareQueue(t, near, "brief", args)
		must(t, near.Publish("", "brief", false, false, rabbit.Publishing{}))
		declareQueue(t, near, "brief", args)
		time.AfterFunc(4*time.Second, c.cutBetween(master, other))
		if q, err := far.QueueDeclare("brief", true, false, false, false, args); err != nil || q.Messages != 1 {
			t.Fatalf("the queue has %d messages: %v", q.Messages, err)
		}
		time.Sleep(10 * time.Second)
		if _, err := far.QueueDeclarePassive("brief", true, false, false, false, nil); err == nil {
			t.Error("the queue does not expire afterwards")
		}
	})
}
