//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// A client's node loses its power at some moment of a bind to an x-recent-history exchange. Unless the bind was answered, the client repeats
// it on another node. Either way the queue gets the whole history.
func TestStagedBindIsInterrupted(t *testing.T) {
	const length, size = 600, 8 << 10 // more than a connection has under way
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, home, victim := c.roles()
		ch := home.channel()
		must(t, ch.ExchangeDeclare("news", "x-recent-history", true, false, false, false, rabbit.Table{"x-recent-history-length": length}))
		var last *rabbit.DeferredConfirmation
		for i := range length {
			var err error
			p := rabbit.Publishing{DeliveryMode: rabbit.Persistent, MessageId: fmt.Sprint(i), Body: make([]byte, size)}
			last, err = ch.PublishWithDeferredConfirm("news", "", false, false, p)
			must(t, err)
		}
		last.Wait()
		c.net.set(victim.Machine.Name, home.Machine.Name, func(p *Path) { p.Bandwidth = 100e6 }) // the replay takes time
		for _, moment := range []string{"the replay has begun", "the bind is answered"} {
			_, err := ch.QueueDeclare(moment, true, false, false, false, nil)
			must(t, err)
			answer, doomed := make(chan error, 1), victim.channel()
			go func() { answer <- doomed.QueueBind(moment, "", "news", false, nil) }()
			for begun := false; len(answer) == 0 && !begun; time.Sleep(50 * time.Microsecond) {
				q, err := ch.QueueDeclarePassive(moment, true, false, false, false, nil)
				must(t, err)
				begun = q.Messages > 0 && moment == "the replay has begun"
			}
			victim.PowerOff()
			victim.PowerOn()
			if err := <-answer; err != nil {
				time.Sleep(time.Second) // what was under way arrives
				if q, err := ch.QueueDeclarePassive(moment, true, false, false, false, nil); err != nil || q.Messages >= length {
					t.Fatalf("the replay was not interrupted: the queue has %d messages, error %v", q.Messages, err)
				}
				must(t, ch.QueueBind(moment, "", "news", false, nil))
			} else if moment == "the replay has begun" {
				t.Fatal("the bind was answered before the failure")
			}
			got := map[string]bool{}
			for d, ok, _ := ch.Get(moment, true); ok; d, ok, _ = ch.Get(moment, true) {
				got[d.MessageId] = true
			}
			if len(got) != length {
				t.Errorf("a failure when %s leaves %d of %d messages", moment, len(got), length)
			}
		}
	})
}
