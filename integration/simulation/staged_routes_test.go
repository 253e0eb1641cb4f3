package simulation

import (
	"errors"
	"fmt"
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
