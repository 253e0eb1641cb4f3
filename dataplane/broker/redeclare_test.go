package broker

import (
	"errors"
	"testing"
	"time"
)

func (c *client) declareAll() {
	c.t.Helper()
	c.declare("ha", nil)
	check(c.t, errors.Join(c.ExchangeDeclare("x", "topic", true, false, false, false, nil), c.QueueBind("ha", "k", "x", false, nil)))
}

func TestRedeclaringWritesNothing(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declareAll()
		n[0].awaitMirrors("ha", 2)
		time.Sleep(time.Minute)
		before := n[0].meta.Applied()
		for _, m := range n {
			m.client().declareAll()
		}
		if written := n[0].meta.Applied() - before; written > 0 {
			t.Errorf("%d entries were written", written)
		}
		_, err := n[1].client().QueueDeclare("ha", false, false, false, false, nil)
		fails(t, err, "inequivalent arg 'durable'")
	})
}

// RabbitMQ takes every exclusive queue for transient, so the flag never differs.
func TestRedeclaringAnExclusiveQueueIgnoresDurable(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		owner := n[0].client()
		for _, durable := range []bool{false, true} {
			_, err := owner.QueueDeclare("own", durable, false, true, false, nil)
			check(t, err)
		}
	})
}
