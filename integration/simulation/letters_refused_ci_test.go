//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
)

// Both nodes crash when the target has refused thousands of letters, and their sources have not heard of it.
func TestStagedRefusedLettersOutliveCrashes(t *testing.T) {
	const sources, each = 10, 500
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, from, to := c.roles()
		declareQueue(t, to.channel(), "full", nil)
		must(t, to.importDefinitions(fullPolicy(0)))
		ch := from.channel()
		for i := range sources {
			args := lettersTo("full")
			args["x-queue-type"], args["x-quorum-initial-group-size"], args["x-message-ttl"] = "quorum", 1, 1500
			args["x-dead-letter-strategy"], args["x-overflow"] = "at-least-once", "reject-publish"
			declareQueue(t, ch, fmt.Sprint("source", i), args)
			publishSized(t, ch, fmt.Sprint("source", i), i*each, (i+1)*each, 10)
		}
		must(t, ch.Publish("", "full", false, false, rabbit.Publishing{})) // so that the node has its session with the target
		time.Sleep(time.Second)
		delay := func(by time.Duration) {
			c.net.set(to.Machine.Name, from.Machine.Name, func(p *Path) { p.Latency = by })
		}
		delay(2 * time.Second)
		time.Sleep(1500 * time.Millisecond)
		from.Kill()
		to.Kill()
		delay(time.Millisecond)
		to.Start()
		must(t, to.Connect().Close())
		must(t, to.importDefinitions(fullPolicy(2*sources*each)))
		from.Start()
		ch = to.channel()
		c.await(30*time.Second, "all letters have arrived", func() error {
			q, err := ch.QueueDeclarePassive("full", true, false, false, false, nil)
			if err == nil && q.Messages != sources*each {
				err = fmt.Errorf("there are %d", q.Messages)
			}
			return err
		})
	})
}

func fullPolicy(length int) string {
	return fmt.Sprintf(`{"policies":[{"vhost":"/","name":"full","pattern":"^full$","apply-to":"queues",
		"definition":{"max-length":%d,"overflow":"reject-publish"}}]}`, length)
}

// The source keeps the letter for its full target. The other one has taken it and lost it, so it nacks the repeat until it forgets the letter.
func TestStagedLetterThatItsTargetHasLostIsSentAnew(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, from, to := c.roles()
		must(t, to.importDefinitions(fullPolicy(0)))
		ch := to.channel()
		declareQueue(t, ch, "q", nil)
		declareQueue(t, from.channel(), "full", nil)
		for _, target := range []string{"q", "full"} {
			must(t, ch.QueueBind(target, "", "amq.fanout", false, nil))
		}
		declareQueue(t, from.channel(), "source", rabbit.Table{
			"x-queue-type": "quorum", "x-quorum-initial-group-size": 1, "x-message-ttl": 0, "x-dead-letter-exchange": "amq.fanout",
			"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
		})
		holds := func(messages int) {
			c.Eventually(recovery, fmt.Sprint("the target's length is ", messages), func() bool {
				q, err := ch.QueueDeclarePassive("q", true, false, false, false, nil)
				return err == nil && q.Messages == messages
			})
		}
		must(t, ch.Publish("", "source", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte("the letter")}))
		holds(1)
		must(t, to.importDefinitions(`{"policies":[{"vhost":"/","name":"q","pattern":"^q$",
			"definition":{"ha-mode":"all","ha-sync-mode":"manual","ha-promote-on-failure":"always"}}]}`))
		to.sees("q", "the mirrors have joined, without the letter", func(q info.Queue) bool { return len(q.Mirrors) == 2 })
		to.wipe() // with its disk, the old master would bring the letter back
		ch = from.channel()
		holds(0)
		to.PowerOn()
		must(t, to.Connect().Close())
		must(t, from.Stop())
		from.Start()
		ch = to.channel()
		holds(1)
		to.delivers("the letter")
	})
}
