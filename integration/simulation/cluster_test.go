package simulation

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// publish publishes persistent messages with the numbers from…to-1 and waits for their confirms.
func publish(t testing.TB, ch *rabbit.Channel, queue string, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		d, err := ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: fmt.Append(nil, i)})
		must(t, err)
		if !d.Wait() {
			t.Fatalf("message %d was nacked", i)
		}
	}
}

func TestOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, Options{Nodes: 1, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond}})
		n := c.Nodes[0]
		n.Start()
		conn := n.Connect()
		ch, err := conn.Channel()
		must(t, err)
		must(t, ch.Confirm(false))
		_, err = ch.QueueDeclare("q", true, false, false, false, nil)
		must(t, err)
		publish(t, ch, "q", 0, 10)
		in, err := ch.Consume("q", "", true, false, false, false, nil)
		must(t, err)
		for i := range 10 {
			if d := <-in; string(d.Body) != fmt.Sprint(i) {
				t.Errorf("message %d is %s", i, d.Body)
			}
		}
		must(t, conn.Close())
		must(t, n.Stop())
	})
}

func TestFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, Options{Nodes: 3, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond}})
		for _, n := range c.Nodes {
			n.Start()
		}
		a, b := c.Nodes[0], c.Nodes[1]
		c.Eventually(10*time.Second, "the policy is set", func() bool {
			return a.Ask(func(ctx context.Context, n admin.Node) error {
				return admin.SetPolicy.Do(ctx, n, info.Policy{VHost: "/", Name: "ha", Pattern: ".*", ApplyTo: "queues", Definition: info.JSON(`{"ha-mode":"all"}`)})
			}) == nil
		})
		ch, err := a.Connect().Channel()
		must(t, err)
		must(t, ch.Confirm(false))
		_, err = ch.QueueDeclare("q", true, false, false, false, nil)
		must(t, err)
		publish(t, ch, "q", 0, 100)
		a.Kill()
		killed := time.Now()
		second := b.Connect()
		ch, err = second.Channel()
		must(t, err)
		must(t, ch.Confirm(false))
		publish(t, ch, "q", 100, 101)
		t.Logf("%s from the kill to the next confirm", time.Since(killed))
		a.Start()
		in, err := ch.Consume("q", "", true, false, false, false, nil)
		must(t, err)
		for i := range 101 {
			if d := <-in; string(d.Body) != fmt.Sprint(i) {
				t.Errorf("message %d is %s", i, d.Body)
			}
		}
		must(t, second.Close())
		for _, n := range c.Nodes {
			must(t, n.Stop())
		}
	})
}
