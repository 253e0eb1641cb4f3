//go:build ci

package broker

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"
)

func TestLargeHistoryIsReplayed(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client()
		check(t, c.ExchangeDeclare("h", "x-recent-history", true, false, false, false, nil))
		for range 11 {
			check(t, c.Publish("h", "", false, false, rabbit.Publishing{Body: make([]byte, 3<<20)}))
		}
		for _, name := range []string{"first", "second"} {
			check(t, c.declare(name, nil).QueueBind(name, "", "h", false, nil))
			if got, err := c.QueuePurge(name, false); got != 11 {
				t.Errorf("%s has %d of 11 messages: %v", name, got, err)
			}
		}
	})
}
