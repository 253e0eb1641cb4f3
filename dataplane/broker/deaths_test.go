package broker

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

func TestExpiryComesBeforeTheLengthLimit(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("dead", nil)
		c.declare("q", rabbit.Table{"x-max-length": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
		for expiration, want := range map[string]string{"0": "expired", "60000": "maxlen"} {
			must.Succeed(t, c.Publish("", "q", false, false, rabbit.Publishing{Expiration: expiration}))
			if got := c.take("dead").Headers["x-first-death-reason"]; got != want {
				t.Errorf("a message with the expiration %s died as %v, want %s", expiration, got, want)
			}
		}
	})
}
