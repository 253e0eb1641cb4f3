package integration

import (
	"slices"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// Nodes retire without the loss of a message, also of a queue whose mirrors wait for an operator; what would cost one is refused.
func TestRetireNodes(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	harness.HTTPAPI(t, c, 3, "PUT", "queues/%2F/orders", `{"durable":true}`)
	harness.PublishBodies(t, c, 3, "orders", 1, 100, 0)
	retire := []string{"retire_nodes", c.Name(2), c.Name(3)}
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, retire...), 69, "queues without a mirror (1), such as 'orders'")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 2, retire...), 64, "cannot retire itself")
	if status, text := harness.HTTPAPI(t, c, 2, "GET", "health/checks/is-in-service", ""); status != 200 {
		t.Errorf("after the refusals: %s", text)
	}

	c.Ctl(1, "set_policy", "two", "^orders", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"manual"}`)
	cluster.Eventually(t, harness.Hang, "the queue has a mirror", func() bool {
		return strings.Contains(c.Ctl(1, "-s", "list_queues", "slave_pids"), "rabbit")
	})
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/subscriber", `{"durable":false,"auto_delete":true}`)
	harness.PublishBodies(t, c, 1, "subscriber", 1, 4, 0)
	_, subscriber := harness.DialChannel(t, c, 3)
	if err := subscriber.Qos(1, 0, false); err != nil {
		t.Fatal(err)
	}
	if _, err := subscriber.Consume("subscriber", "", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, retire...), 69, "up to 4 messages are dropped because transient auto-delete queues")
	harness.HTTPAPI(t, c, 1, "DELETE", "queues/%2F/subscriber", "")
	harness.HTTPAPI(t, c, 3, "PUT", "queues/%2F/passing", `{"durable":false}`)
	harness.PublishBodies(t, c, 3, "passing", 1, 7, 0)
	c.Ctl(1, "set_operator_policy", "own", "^passing", `{"max-length":100}`)
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, append(retire, "--dry-run")...), 0, "")
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/full", `{"durable":true,"arguments":{"x-max-length":2,"x-dead-letter-exchange":"amq.fanout"}}`)
	harness.PublishBodies(t, c, 1, "full", 1, 2, 0)
	_, worker := harness.DialChannel(t, c, 3)
	if err := worker.Qos(2, 0, false); err != nil {
		t.Fatal(err)
	}
	held, err := worker.Consume("full", "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = <-held, <-held
	harness.PublishBodies(t, c, 1, "full", 1, 2, 0)
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, retire...), 69, "up to 2 messages are dropped because full queues")
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/dead", `{"durable":true,"arguments":{"x-max-length":3}}`)
	harness.HTTPAPI(t, c, 1, "POST", "bindings/%2F/e/amq.fanout/q/dead", `{}`)
	harness.PublishBodies(t, c, 1, "dead", 1, 2, 0)
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, retire...), 69, "up to 2 messages are dropped because full queues")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "adopt", "finish", "--vhost", ""), 64, "--vhost is empty")
	c.Ctl(1, "purge_queue", "dead")
	for _, queue := range []string{"auto1", "auto2"} {
		harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/"+queue, `{"durable":true,"auto_delete":true}`)
		harness.PublishBodies(t, c, 1, queue, 1, 5, 0)
		if _, err := worker.Consume(queue, "", false, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, retire...), 69, "up to 10 messages are dropped because auto-delete queues")
	if said := c.Tool("rabbitmqctl", 1, retire...).Stderr; strings.Contains(said, "full queues") {
		t.Errorf("the dead letters have room, but the command says %s", said)
	}
	harness.HTTPAPI(t, c, 1, "DELETE", "queues/%2F/dead", "")
	retire = append(retire, "--allow-overflow")
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/brief", `{"durable":true,"arguments":{"x-message-ttl":0}}`)
	if _, err := worker.Consume("brief", "", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	harness.PublishBodies(t, c, 1, "brief", 1, 1, 0)
	cluster.Eventually(t, harness.Hang, "the refusal names the held message that has expired", func() bool {
		return strings.Contains(c.Tool("rabbitmqctl", 1, retire...).Stderr, "accept the loss with --discard-expired")
	})
	retire = append(retire, "--discard-expired")
	_, staying := harness.DialChannel(t, c, 1)
	for _, queue := range []string{"auto1", "auto2"} {
		if _, err := staying.Consume(queue, "", false, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, retire...), 0, "")
	if queues := c.Ctl(1, "-s", "list_queues", "name", "messages", "operator_policy"); !strings.Contains(queues, "passing\t7\town") {
		t.Errorf("the transient queue has not kept its messages and its operator policy:\n%s", queues)
	}
	cluster.Eventually(t, harness.Hang, "one node is left", func() bool {
		_, nodes := harness.HTTPAPI(t, c, 1, "GET", "nodes?columns=name", "")
		return nodes == `[{"name":"`+c.Name(1)+`"}]`
	})
	if out := c.Ctl(1, retire...); strings.Count(out, "is not in the cluster") != 2 {
		t.Errorf("a second time:\n%s", out)
	}
	if got := harness.TakeReady(t, c, 1, "orders", 0); !slices.Equal(harness.Clipped(got), harness.Numbers(1, 100)) {
		t.Errorf("the queue has %v", got)
	}
}

// A drain leaves a master in place if its move would delete the queue. A retirement has to move that master all the same.
func TestRetirementEndsAQueueThatCannotSurviveItsMove(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "all", "^replies", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	harness.HTTPAPI(t, c, 3, "PUT", "queues/%2F/replies", `{"durable":true,"auto_delete":true}`)
	harness.PublishBodies(t, c, 3, "replies", 1, 4, 0)
	_, subscriber := harness.DialChannel(t, c, 1)
	if err := subscriber.Qos(1, 0, false); err != nil {
		t.Fatal(err)
	}
	deliveries, err := subscriber.Consume("replies", "", false, false, false, false, map[string]any{"x-cancel-on-ha-failover": true})
	if err != nil {
		t.Fatal(err)
	}
	// The drain would close this consumer, and leave the queue only the one that the move cancels.
	_, closed := harness.DialChannel(t, c, 3)
	if err := closed.Qos(1, 0, false); err != nil {
		t.Fatal(err)
	}
	if _, err := closed.Consume("replies", "", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	retire := []string{"retire_nodes", c.Name(3), "--timeout", "60"}
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, retire...), 69, "up to 4 messages are dropped because auto-delete queues")
	if status, text := harness.HTTPAPI(t, c, 3, "GET", "health/checks/is-in-service", ""); status != 200 {
		t.Errorf("after the refusal: %s", text)
	}

	if err := closed.Close(); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		if err := (<-deliveries).Ack(false); err != nil {
			t.Fatal(err)
		}
	}
	cluster.Eventually(t, harness.Hang, "the queue is empty", func() bool { return c.Tool("rabbitmqctl", 1, append(retire, "--dry-run")...).Code == 0 })
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, retire...), 0, "will be deleted, such as 'replies'")
	cluster.Eventually(t, harness.Hang, "the queue is deleted", func() bool { return !strings.Contains(c.Ctl(1, "-s", "list_queues"), "replies") })
}
