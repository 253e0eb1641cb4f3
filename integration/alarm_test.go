package integration

import (
	"context"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestDiskAlarmBlocksPublishersEverywhere: one node is short of disk space. Publishers on another node are told so and blocked,
// consumers go on, and everything continues when the alarm is over.
func TestDiskAlarmBlocksPublishersEverywhere(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	harness.DeclareQueue(t, c, 1, "orders")
	p := harness.NewPublisher("p1")
	p.Run(c.URI(1), "orders", 100)
	if p.Err != nil {
		t.Fatal(p.Err)
	}
	c.StopNode(3)
	c.Configure(3, "disk_free_limit.absolute = 4000000000000000")
	c.StartNode(3)
	for i := 1; i <= 3; i++ {
		cluster.Eventually(t, harness.Hang, c.Name(i)+" lists the alarm", func() bool {
			return strings.Contains(c.Ctl(i, "cluster_status"), "Free disk space alarm on node "+c.Name(3))
		})
	}

	conn, err := amqp.Dial(c.URI(1))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	blocked := conn.NotifyBlocked(make(chan amqp.Blocking, 4))
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	held, err := ch.PublishWithDeferredConfirmWithContext(context.Background(), "", "orders", false, false,
		amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte("p2:1")})
	if err != nil {
		t.Fatal(err)
	}
	if b := next(t, blocked, "connection.blocked"); !b.Active || b.Reason != "low on disk" {
		t.Errorf("got %+v", b)
	}
	harness.Drain(t, c.URI(2), "orders", map[string]map[int]bool{"p1": p.Confirmed}, harness.Hang)
	if held.Acked() {
		t.Error("a publish was confirmed while publishers are blocked")
	}

	c.StopNode(3)
	if b := next(t, blocked, "connection.unblocked"); b.Active {
		t.Errorf("got %+v", b)
	}
	select {
	case <-held.Done():
	case <-time.After(harness.Hang):
		t.Fatal("the publish that was held was not confirmed after the alarm")
	}
	if !held.Acked() {
		t.Error("the publish that was held was nacked")
	}
}

func next[T any](t *testing.T, ch <-chan T, what string) (v T) {
	t.Helper()
	select {
	case v = <-ch:
	case <-time.After(harness.Hang):
		t.Fatalf("no %s within %v", what, harness.Hang)
	}
	return v
}
