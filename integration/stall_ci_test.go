//go:build ci

package integration

import (
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// A node wakes with the rights that it knew, and with its clients' requests waiting in their sockets.
func TestStalledNodeTakesNothingFromADeletedUser(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, "add_user", "app", "app")
	c.Ctl(1, "set_permissions", "app", ".*", ".*", ".*")
	harness.DeclareQueue(t, c, 3, "single")
	conn, err := amqp.Dial("amqp://app:app@" + c.Address(3))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, closed := harness.ChannelOf(t, conn), conn.NotifyClose(make(chan *amqp.Error, 1))

	c.Signal(3, syscall.SIGSTOP)
	c.Ctl(1, "delete_user", "app")
	err = ch.Publish("", "single", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
	c.Signal(3, syscall.SIGCONT)
	if err != nil {
		t.Fatal(err)
	}
	if e := next(t, closed, "the end of the connection"); e == nil || e.Code != amqp.ConnectionForced {
		t.Errorf("the connection ended with %v", e)
	}
	var row string
	cluster.Eventually(t, harness.Hang, "the queue runs again", func() bool {
		row = c.Tool("rabbitmqctl", 1, "-s", "list_queues", "state", "messages").Stdout
		return strings.HasPrefix(row, "running") && row != "running\t\n" // the count is unknown at first
	})
	if row != "running\t0\n" {
		t.Errorf("the queue has the deleted user's message: %q", row)
	}
}
