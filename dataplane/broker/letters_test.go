package broker

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/info"
)

// Dead letters wait for a missing exchange until a policy changes.
func TestWaitingLettersAreCountedWhenTheyAreDropped(t *testing.T) {
	for policy, want := range map[string]info.Discards{
		`{"max-length":100}`:                {Abandoned: 20},
		`{"dead-letter-exchange":"absent"}`: {NoExchange: 20},
	} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			n[0].policy("^q", `{"dead-letter-exchange":"absent","dead-letter-strategy":"at-least-once","overflow":"reject-publish"}`)
			n[0].client().declare("q", quorumArgs(rabbit.Table{"x-message-ttl": 0})).publish("q", numbered(20)...)
			time.Sleep(10 * time.Second) // they are tried again and again
			if got := n[0].discards("q"); got != (info.Discards{Expired: 20, DeadLettered: 20}) {
				t.Errorf("while they wait, the queue counts %+v", got)
			}
			_, err := n[0].client().QueueDelete("q", false, true, false)
			fails(t, err, "not empty")
			n[0].policy("^q", policy)
			want.Expired, want.DeadLettered = 20, 20
			until(t, fmt.Sprintf("the queue counts %+v", want), func() bool { return n[0].discards("q") == want })
		})
	}
}

// A dead letter waits for a target that is down, and is in a cycle as well.
func TestLetterIsCountedOnceHoweverOftenItIsTried(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", rabbit.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "amq.fanout"})
		n[2].client().declare("down", nil)
		for _, queue := range []string{"q", "down"} {
			check(t, c.QueueBind(queue, "", "amq.fanout", false, nil))
		}
		stopAll(n[2])
		c.publish("q", "m")
		time.Sleep(10 * time.Second)
		if got := n[0].discards("q"); got != (info.Discards{Expired: 1, DeadLettered: 1, Cycle: 1}) {
			t.Errorf("the queue counts %+v", got)
		}
	})
}

// A consumer rejects its messages and leaves at once, which ends their queue.
func TestDeadLettersOutliveTheirQueue(t *testing.T) {
	deleteIfEmpty := func(c *client, queue string) error { _, err := c.QueueDelete(queue, false, true, false); return err }
	cancel := func(c *client, queue string) error { return c.Cancel(queue, false) }
	disconnect := func(c *client, _ string) error { return c.conn.Close() }
	for _, nodes := range []int{1, 2} {
		inCluster(t, nodes, "", func(t *testing.T, n []*member) {
			target := n[nodes-1].client().declare("dead", nil)
			for queue, way := range map[string]struct {
				autoDelete, exclusive bool
				leave                 func(*client, string) error
			}{
				"deleted": {leave: deleteIfEmpty}, "cancelled": {autoDelete: true, leave: cancel},
				"abandoned": {autoDelete: true, leave: disconnect}, "exclusive": {exclusive: true, leave: disconnect},
			} {
				c, bodies := n[0].client(), numbered(600) // more than one window of letters
				args := rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
				_, err := c.QueueDeclare(queue, true, way.autoDelete, way.exclusive, false, args)
				check(t, err)
				c.publish(queue, bodies...)
				deliveries := c.consume(queue)
				var last rabbit.Delivery
				for range bodies {
					last = next(t, deliveries)
				}
				check(t, last.Nack(true, false))
				check(t, way.leave(c, queue))
				until(t, queue+" is deleted", func() bool { return n[0].queue(queue) == nil })
				if purged, err := target.QueuePurge("dead", false); purged != len(bodies) || err != nil {
					t.Errorf("%s on %d nodes: %d of %d dead letters have arrived (%v)", queue, nodes, purged, len(bodies), err)
				}
			}
		})
	}
}
