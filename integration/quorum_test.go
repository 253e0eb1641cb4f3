package integration

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestQuorumQueues: a quorum queue is declared under RabbitMQ's rules for properties and arguments, with its texts, and survives its master.
func TestQuorumQueues(t *testing.T) {
	c := cluster.Start(t, 3)
	conn := harness.Dial(t, c.URI(1))
	declare := func(name string, durable, autoDelete bool, args amqp.Table) func(*amqp.Channel) error {
		return func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(name, durable, autoDelete, false, false, args)
			return err
		}
	}
	with := func(more amqp.Table) amqp.Table {
		more["x-queue-type"] = "quorum"
		return more
	}
	fine := func(act func(*amqp.Channel) error) {
		t.Helper()
		if err := act(harness.ChannelOf(t, conn)); err != nil {
			t.Error(err)
		}
	}
	group := with(amqp.Table{"x-quorum-initial-group-size": 2, "x-delivery-limit": 5, "x-dead-letter-strategy": "at-least-once"})
	fine(declare("orders", true, false, with(amqp.Table{})))
	fine(declare("orders", true, false, with(amqp.Table{})))
	fine(declare("pair", true, false, group))
	fine(declare("plain", true, false, nil))
	for _, tc := range []struct {
		act  func(*amqp.Channel) error
		want string
	}{
		{declare("orders", true, false, nil), "inequivalent arg 'x-queue-type' for queue 'orders' in vhost '/': received none but current is the value 'quorum' of type 'longstr'"},
		{declare("plain", true, false, with(amqp.Table{})), "inequivalent arg 'x-queue-type' for queue 'plain' in vhost '/': received the value 'quorum' of type 'longstr' but current is none"},
		{declare("pair", true, false, with(amqp.Table{"x-quorum-initial-group-size": 3, "x-delivery-limit": 5})), "inequivalent arg 'x-quorum-initial-group-size' for queue 'pair' in vhost '/': received '3' but current is '2'"},
		{declare("x", false, false, with(amqp.Table{})), "invalid property 'non-durable' for queue 'x' in vhost '/'"},
		{declare("x", true, true, with(amqp.Table{})), "invalid property 'auto-delete' for queue 'x' in vhost '/'"},
		{declare("", true, false, with(amqp.Table{})), "Cannot declare a server-named queue for type rabbit_quorum_queue"},
		{declare("x", true, false, with(amqp.Table{"x-queue-mode": "lazy"})), "invalid arg 'x-queue-mode' for queue 'x' in vhost '/' of queue type rabbit_quorum_queue"},
		{declare("x", true, false, with(amqp.Table{"x-quorum-initial-group-size": 0})), "invalid arg 'x-quorum-initial-group-size' for queue 'x' in vhost '/': {value_zero,0}"},
		{declare("x", true, false, amqp.Table{"x-delivery-limit": 3}), "invalid arg 'x-delivery-limit' for queue 'x' in vhost '/' of queue type rabbit_classic_queue"},
		{func(ch *amqp.Channel) error {
			_, err := ch.Consume("plain", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
			return err
		}, "invalid arg 'x-stream-offset' for queue 'plain' in vhost '/' of queue type rabbit_classic_queue"},
	} {
		if e := exceptionOf(t, conn, tc.act); e.Code != amqp.PreconditionFailed || e.Reason != "PRECONDITION_FAILED - "+tc.want {
			t.Errorf("got  %v\nwant %s", e, tc.want)
		}
	}
	p := harness.NewPublisher("p1")
	p.Run(c.URI(1), "orders", 200)
	if p.Err != nil {
		t.Fatal(p.Err)
	}
	harness.MirrorsListed(t, c, 1, "orders", 2)
	harness.MirrorsListed(t, c, 1, "pair", 1)
	if !strings.Contains(c.Log(1), "setting=dead-letter-strategy") {
		t.Error("the log does not say that x-dead-letter-strategy has no effect")
	}
	poison(t, conn)
	policiesByType(t, c)
	membersChange(t, c)
	mayStop(t, c, 2, true)
	c.Kill(1)
	replicasListed(t, c, 2, "orders")
	mayStop(t, c, 2, false)
	harness.Drain(t, c.URI(2), "orders", map[string]map[int]bool{"p1": p.Confirmed}, harness.Hang)
}

// says runs a tool on node 2 and expects a status, and texts in what it prints.
func says(t *testing.T, c *cluster.Cluster, status int, command string, texts ...string) {
	t.Helper()
	words := strings.Fields(command)
	r := c.Tool(words[0], 2, words[1:]...)
	if r.Code != status || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(r.Stdout+r.Stderr, text) }) {
		t.Errorf("%s: %+v, want status %d and %q", command, r, status, texts)
	}
}

// policiesByType: each queue gets the policy that was meant for its type, whatever the priorities, and the operator is told.
func policiesByType(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	says(t, c, 0, `rabbitmqctl set_policy mirrors ^(orders|plain) {"ha-mode":"exactly","ha-params":2} --priority 2`,
		"passed over for queue 'orders': quorum queues do not have the key 'ha-mode'")
	says(t, c, 0, `rabbitmqctl set_policy limit ^(orders|plain) {"delivery-limit":9} --priority 1`,
		"passed over for queue 'plain': classic queues do not have the key 'delivery-limit'")
	says(t, c, 0, "rabbitmqctl list_queues name type policy min_copies", "orders\tquorum\tlimit\t2", "plain\tclassic\tmirrors\t1")
}

// membersChange takes the queue pair from two members to three and back, by the commands and by HTTP.
func membersChange(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	says(t, c, 0, "rabbitmq-queues shrink "+c.Name(1)+" --errors-only") // it has the leaders, which move
	says(t, c, 0, "rabbitmq-queues delete_member pair "+c.Name(1))
	says(t, c, 0, "rabbitmqctl list_queues name min_copies confirms", "pair\t1\tone_disk", "orders\t2\treplicated")
	says(t, c, 0, "rabbitmq-queues grow "+c.Name(1)+" even", "/\torders\t3\tok")
	says(t, c, 69, "rabbitmq-queues add_member plain "+c.Name(1), "Cannot add members to a classic queue")
	for i := 1; i <= 3; i++ {
		if status, text := harness.HTTPAPI(t, c, 2, "POST", "queues/quorum/%2F/pair/replicas/add", `{"node":"`+c.Name(i)+`"}`); status != 204 {
			t.Errorf("add a member on node %d: %d %s", i, status, text)
		}
	}
	says(t, c, 0, "rabbitmq-queues grow "+c.Name(1)+" all")
	for _, name := range []string{"orders", "pair", "poison"} {
		harness.MirrorsListed(t, c, 2, name, 2)
	}
	says(t, c, 0, "rabbitmqctl transfer orders "+c.Name(1))
	says(t, c, 0, "rabbitmq-queues quorum_status orders --formatter json", `"Node Name":"`+c.Name(1)+`","Raft State":"leader"`, `"Raft State":"follower"`)
	says(t, c, 0, "rabbitmq-queues peek orders 1 --formatter json", `"header.x-delivery-count":0`, `"routing_keys":["orders"]`)
}

// mayStop: the three ways to ask whether a node may be stopped give one answer.
func mayStop(t *testing.T, c *cluster.Cluster, i int, may bool) {
	t.Helper()
	status, _ := harness.HTTPAPI(t, c, i, "GET", "health/checks/node-is-quorum-critical", "")
	check := c.Tool("rabbitmq-queues", i, "check_if_node_is_quorum_critical").Code
	await := c.Tool("rabbitmq-upgrade", i, "await_online_quorum_plus_one", "-t", "1").Code
	if (status == 200) != may || (check == 0) != may || (await == 0) != may {
		t.Errorf("HTTP answers %d, the check exits with %d, the wait with %d; may stop: %t", status, check, await, may)
	}
}

// replicasListed: with node 1 of three down, the HTTP API names the queue's leader, its three members and the two that are online, as it
// does for RabbitMQ's quorum queues.
func replicasListed(t *testing.T, c *cluster.Cluster, from int, name string) {
	t.Helper()
	var q struct {
		Leader          string
		Members, Online []string
	}
	cluster.Eventually(t, harness.Hang, "the HTTP API tells the queue's replicas", func() bool {
		_, text := harness.HTTPAPI(t, c, from, "GET", "queues/%2F/"+name, "")
		return json.Unmarshal([]byte(text), &q) == nil && q.Leader != c.Name(1) && len(q.Members) == 3 && len(q.Online) == 2 &&
			slices.Contains(q.Online, q.Leader) && slices.Contains(q.Members, c.Name(1))
	})
}

// poison: each delivery tells how often the message came back, and once it has done so too often it is dead-lettered.
func poison(t *testing.T, conn *amqp.Connection) {
	t.Helper()
	ch := harness.ChannelOf(t, conn)
	for name, args := range map[string]amqp.Table{"dead": nil, "poison": {
		"x-queue-type": "quorum", "x-delivery-limit": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead",
	}} {
		if _, err := ch.QueueDeclare(name, true, false, false, false, args); err != nil {
			t.Fatal(err)
		}
	}
	if err := ch.PublishWithContext(t.Context(), "", "poison", false, false, amqp.Publishing{Body: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	for want := range int64(2) {
		d, ok, err := ch.Get("poison", false)
		if got, _ := d.Headers["x-delivery-count"].(int64); err != nil || !ok || got != want {
			t.Fatalf("delivery %d: %t, headers %v, %v", want, ok, d.Headers, err)
		}
		if err := d.Nack(false, true); err != nil {
			t.Fatal(err)
		}
	}
	dead, err := ch.Consume("dead", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	select {
	case d := <-dead:
		if d.Headers["x-first-death-reason"] != "delivery_limit" {
			t.Errorf("the dead letter's headers: %v", d.Headers)
		}
	case <-time.After(harness.Hang):
		t.Error("the message was not dead-lettered")
	}
}
