//go:build ci

package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// A node is master of a queue and of the target of its dead letters. It delivers a letter of which its mirror hears nothing, and dies. The
// letter is sent again, but does not come to the consumer twice, whenever that acknowledges it.
func TestStagedLetterIsSentAgain(t *testing.T) {
	for _, acked := range []string{"before the failover", "before the repeat", "after the repeat"} {
		t.Run(acked, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) { letterIsSentAgain(t, c, acked) })
		})
	}
}

// A consumer settles a letter that only its queue's master had, and that master dies. The master changes once more before the letter's
// source is back and sends it again. The letter does not come to the consumer twice, and goes on if it was rejected.
func TestStagedLetterOutlivesTwoMasters(t *testing.T) {
	for _, outcome := range []string{"acknowledged", "rejected"} {
		for _, when := range []string{"before", "after"} {
			t.Run(outcome+" "+when+" the first failover", func(t *testing.T) {
				stageOn(t, 3, func(t *testing.T, c *Cluster) {
					letterOutlivesTwoMasters(t, c, outcome == "rejected", when == "before")
				})
			})
		}
	}
}

// A quorum queue with the strategy at-least-once keeps a dead letter until its full target has room, though another target has taken it.
func TestStagedLetterWaitsForAFullQueue(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		n, _, _ := c.roles()
		ch := n.channel()
		for name, args := range map[string]rabbit.Table{
			"q": {
				"x-queue-type": "quorum", "x-dead-letter-exchange": "amq.fanout", "x-dead-letter-strategy": "at-least-once",
				"x-overflow": "reject-publish",
			},
			"full":  {"x-max-length": 1, "x-overflow": "reject-publish"},
			"other": nil,
		} {
			_, err := ch.QueueDeclare(name, true, false, false, false, args)
			must(t, err)
			if name != "q" {
				must(t, ch.QueueBind(name, "", "amq.fanout", false, nil))
			}
		}
		publish(t, ch, "full", 0, 1)
		n.store("letter")
		d, _, err := ch.Get("q", false)
		must(t, err)
		must(t, d.Reject(false))
		for _, want := range [][2]string{{"other", "letter"}, {"full", "0"}, {"full", "letter"}} {
			c.Eventually(time.Minute, want[0]+" delivers "+want[1], func() bool {
				d, _, err := ch.Get(want[0], true)
				return err == nil && string(d.Body) == want[1]
			})
			time.Sleep(time.Second) // the full queue refuses the letter before it has room
		}
	})
}
