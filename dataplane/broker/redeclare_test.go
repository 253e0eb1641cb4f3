package broker

import (
	"errors"
	"testing"

	"warren/metadata/base/must"
)

func (c *client) declareAll() {
	c.t.Helper()
	c.declare("ha", nil)
	must.Succeed(c.t, errors.Join(c.ExchangeDeclare("x", "topic", true, false, false, false, nil), c.QueueBind("ha", "k", "x", false, nil)))
}

// RabbitMQ takes every exclusive queue for transient, so the flag never differs.
func TestRedeclaringAnExclusiveQueueIgnoresDurable(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		owner := n[0].client()
		for _, durable := range []bool{false, true} {
			_, err := owner.QueueDeclare("own", durable, false, true, false, nil)
			must.Succeed(t, err)
		}
	})
}
